/**
 * Executors for the node-level steps of a first boot. Their dependencies other than the host are injected, so tests
 * need no database.
 */
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { StepExecutorsByKind } from "../../lib/core/step.ts";
import type { RenderedFileDigests } from "../../state/model.ts";
import type { EarliestPlausibleTime } from "./clock.ts";
import type { SecretSourceField } from "./read-inputs.ts";
import type { RecordAppliedConfigStep, FirstBootNodeStep } from "./model.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { checkAtRightTime } from "./certificate-dates.ts";
import { resolveSecrets, waitForClock } from "./read-inputs.ts";
import { staleConfigCleanupExecutor } from "./earlier/remove.ts";
import { type JoinToken, parseJoinToken } from "../../config/values/token.ts";
import { checkClusterAcceptsNode } from "./join/query.ts";
import { checkNoClusterExists } from "./existing-cluster.ts";
import type { RemoteWait } from "./remote-wait.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { warnAboutMissingK0sImages } from "../images/k0s-images.ts";
import { createConfigPartStepExecutor } from "../parts/change.ts";
import { reconcileStoredSecrets } from "../../k0s/secret-encryption/reconcile.ts";
import { readEncryptionRecord } from "../../k0s/secret-encryption/record.ts";

export interface NodeStepDependencies {
  readonly clockFloor: () => Promise<EarliestPlausibleTime>;
  /** Records that an NTP server has confirmed the clock. */
  readonly clockConfirmed: () => void;
  /** Records a warning event for the operator to read later. */
  readonly warn: (message: string) => void;
  readonly waitForRemote: RemoteWait;
  /** The document's CAs and proxy apply to requests even before their files are written. */
  readonly document: Document;
  /** The secret sources of the document, by field path. */
  readonly secretSources: ReadonlyMap<string, SecretSourceField>;
  /**
   * Validates a resolved secret, such as the kind of a token or the length of a password. A returned string is a
   * warning.
   */
  readonly checkSecret: (path: string, secret: Secret) => Result<string | undefined, AppError>;
  /** Records a secret that a source returned and that passed validation. */
  readonly noteSecret: (path: string, secret: Secret) => void;
  /** True if the operator lets this controller bring the next Kubernetes minor version into the cluster. */
  readonly hasK0sConsent: boolean;
  /** Takes over what the token says about the cluster: its revocations, and its last restore. */
  readonly inheritFromToken: (token: Pick<JoinToken, "revoked" | "restoredAtMs">) => Promise<Result<void, AppError>>;
  /** Records the values that the token's cluster has instead of the defaults. Returns false if the plan has others. */
  readonly inheritSettings: (token: JoinToken) => boolean;
  /** The map of secrets that all steps read. The secrets step fills it. */
  readonly secrets: Map<string, Secret>;
  /** Tracks a handover of the CNI to GitOps that the cluster made before this controller joined. */
  readonly handover: {
    record(stack: string): void;
    setStackAside(): Promise<Result<void, AppError>>;
    isSetAside(path: string): boolean;
  };
  readonly baseline: {
    /** Returns true if the baseline of this same node is already recorded. */
    isRecorded(step: RecordAppliedConfigStep): boolean;
    record(step: RecordAppliedConfigStep, rendered: RenderedFileDigests): Result<void, AppError>;
  };
  /**
   * Records completion in the database after the marker file is written, so that losing only one of them does not make
   * the node look fresh.
   */
  readonly recordMarker: (atMs: number) => void;
}

export function createNodeStepExecutors(ports: NodeStepDependencies): StepExecutorsByKind<FirstBootNodeStep> {
  let isClockAccepted = false;
  let isClusterChecked = false;
  let isStackChecked = false;
  let isEncryptionTried = false;
  const partExecutor = createConfigPartStepExecutor(ports.warn);
  return {
    "node:clock": {
      argv: () => [],
      check: async () => ok(isClockAccepted ? "done" : "todo"),
      run: async ({ isNtpReconfigured }, { host, report }) => {
        const accepted = await waitForClock(host, ports.clockFloor, { report }, isNtpReconfigured);
        if (!accepted.ok) return accepted;
        if (accepted.value === undefined) ports.clockConfirmed();
        else ports.warn(accepted.value);
        isClockAccepted = true;
        return ok(undefined);
      },
    },
    "node:secrets": {
      argv: () => [],
      check: async (step) => ok(step.fields.every((field) => ports.secrets.has(field)) ? "done" : "todo"),
      run: async (step, { host, report }) => {
        const fields = step.fields.flatMap((path) => ports.secretSources.get(path) ?? []);
        const { document, waitForRemote } = ports;
        const resolved = await resolveSecrets(host, fields, { report, document, waitForRemote });
        if (!resolved.ok) return resolved;
        for (const [path, secret] of resolved.value) {
          const checked = await checkAtRightTime(host, waitForRemote, () => ports.checkSecret(path, secret));
          if (!checked.ok) return checked;
          if (checked.value !== undefined) ports.warn(checked.value);
          ports.noteSecret(path, secret);
          ports.secrets.set(path, secret);
        }
        return ok(undefined);
      },
    },
    "node:join": {
      argv: () => [],
      check: async () => ok(isClusterChecked ? "done" : "todo"),
      run: async ({ tokenField, joining }, { host, secrets }) => {
        const token = secrets.get(tokenField);
        if (token === undefined) return fail("secret", `failed to fetch the secret for ${tokenField}`);
        const parsed = parseJoinToken(token.reveal());
        if (parsed !== undefined && !ports.inheritSettings(parsed))
          return fail("join-mismatch", "the cluster keeps older defaults, so the first boot must be planned again");
        const joinCheck = await checkClusterAcceptsNode(
          host,
          { token, joining, hasK0sConsent: ports.hasK0sConsent, onHandedOver: (stack) => ports.handover.record(stack) },
          ports.waitForRemote,
        );
        if (!joinCheck.ok) return joinCheck;
        // Revocation is permanent, so a token that the cluster refuses must leave nothing behind.
        const inherited = await ports.inheritFromToken(parsed ?? { revoked: [] });
        if (!inherited.ok) return inherited;
        if (joinCheck.value !== undefined) ports.warn(joinCheck.value);
        isClusterChecked = true;
        return ok(undefined);
      },
    },
    "node:found": {
      argv: () => [],
      check: async () => ok(isClusterChecked ? "done" : "todo"),
      run: async ({ server }, { host }) => {
        const checked = await checkNoClusterExists(host, server, ports.waitForRemote);
        if (!checked.ok) return checked;
        if (checked.value !== undefined) ports.warn(checked.value);
        isClusterChecked = true;
        return ok(undefined);
      },
    },
    "node:handover": {
      argv: () => [],
      check: async () => ok(isStackChecked ? "done" : "todo"),
      run: async () => {
        const moved = await ports.handover.setStackAside();
        isStackChecked = moved.ok;
        return moved;
      },
    },
    "node:encryption": {
      argv: () => [],
      check: async () => ok(isEncryptionTried ? "done" : "todo"),
      run: async ({ hostname }, { host }) => {
        const record = await readEncryptionRecord(host);
        const own = { hostname, document: ports.document };
        const done = record.ok ? await reconcileStoredSecrets(host, own, "encrypted", record.value) : record;
        // Every Secret can be read meanwhile, and the watch goes on once the node is in service.
        if (!done.ok) ports.warn(`not all Secrets are encrypted yet: ${done.error.message}`);
        isEncryptionTried = true;
        return ok(undefined);
      },
    },
    "node:earlier": staleConfigCleanupExecutor,
    "node:part": {
      ...partExecutor,
      run: async (step, context) => {
        const applied = await partExecutor.run(step, context);
        if (applied.ok && step.id === "images")
          await warnAboutMissingK0sImages(context.host, ports.document, ports.warn);
        return applied;
      },
    },
    "node:baseline": {
      argv: () => [],
      check: async (step) => ok(ports.baseline.isRecorded(step) ? "done" : "todo"),
      run: async (step, { host }) => {
        const digests = await readFileDigests(
          host,
          step.rendered.filter((path) => !ports.handover.isSetAside(path)),
        );
        return digests.ok ? ports.baseline.record(step, digests.value) : digests;
      },
    },
    "node:marker": {
      argv: () => [],
      check: async (step, { host }) => {
        const stat = await host.files.stat(step.path);
        return stat.ok ? ok(stat.value === null ? "todo" : "done") : stat;
      },
      run: async (step, { host }) => {
        const atMs = host.clock.nowMs();
        const text = `${JSON.stringify({ at: new Date(atMs).toISOString() })}\n`;
        const written = await host.files.write(step.path, text, { mode: 0o644 });
        if (written.ok) ports.recordMarker(atMs);
        return written;
      },
    },
  };
}

/**
 * Computes the digests of files as they are on the node, with secrets filled in. Drift is detected against these
 * digests.
 */
export async function readFileDigests(
  host: Host,
  paths: readonly string[],
): Promise<Result<RenderedFileDigests, AppError>> {
  const digests: Record<string, string> = {};
  for (const path of [...paths].sort()) {
    const bytes = await host.files.read(path);
    if (!bytes.ok) return fail("digest", `failed to read back ${path}`, { cause: bytes.error });
    digests[path] = sha256Of(bytes.value);
  }
  return ok(digests);
}
