/** Executors of the node's own steps. What they need beside the host comes in as small ports, so tests need no database. */
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { Executors } from "../../lib/core/step.ts";
import type { RenderedDigests } from "../../state/model.ts";
import type { ClockFloor } from "./clock.ts";
import type { SecretSourceField } from "./gather.ts";
import type { BaselineStep, NodeStep } from "./model.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { resolveSecrets, waitForClock } from "./gather.ts";
import { earlierExecutor } from "./earlier/remove.ts";
import { askCluster } from "./join/ask.ts";
import { isKubernetesAt } from "./probe-network.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { partExecutor } from "../parts/change.ts";

export interface NodePorts {
  readonly clockFloor: () => Promise<ClockFloor>;
  /** A time server has confirmed what the clock says. */
  readonly clockConfirmed: () => void;
  /** An event that a person should see later. */
  readonly warn: (message: string) => void;
  /** Its CAs and its proxy hold before their files are written. */
  readonly document: Document;
  /** The secret sources of the document, by field path. */
  readonly secretSources: ReadonlyMap<string, SecretSourceField>;
  /** The check of what is resolved: right kind of token, length of the pass, … . A value is a warning. */
  readonly checkSecret: (path: string, secret: Secret) => Result<string | undefined, AppError>;
  /** What a source gave, and it is good. */
  readonly noteSecret: (path: string, secret: Secret) => void;
  /** The same map that the steps see; filled here. */
  readonly secrets: Map<string, Secret>;
  /** A hand-over of the CNI that the cluster made before this controller joins. */
  readonly handover: {
    record(stack: string): void;
    setStackAside(): Promise<Result<void, AppError>>;
    isSetAside(path: string): boolean;
  };
  readonly baseline: {
    /** Is this very node recorded? */
    isRecorded(step: BaselineStep): boolean;
    record(step: BaselineStep, rendered: RenderedDigests): Result<void, AppError>;
  };
  /** After the marker: the database knows as well, so that neither of the two alone passes for a fresh machine. */
  readonly recordMarker: (atMs: number) => void;
}

export function nodeExecutors(ports: NodePorts): Executors<NodeStep> {
  let isClockTaken = false;
  let hasAsked = false;
  let isStackChecked = false;
  return {
    "node:clock": {
      argv: () => [],
      check: async () => ok(isClockTaken ? "done" : "todo"),
      run: async ({ isAskedAnew }, { host, report }) => {
        const taken = await waitForClock(host, ports.clockFloor, { report }, isAskedAnew);
        if (!taken.ok) return taken;
        if (taken.value === undefined) ports.clockConfirmed();
        else ports.warn(taken.value);
        isClockTaken = true;
        return ok(undefined);
      },
    },
    "node:secrets": {
      argv: () => [],
      check: async (step) => ok(step.fields.every((field) => ports.secrets.has(field)) ? "done" : "todo"),
      run: async (step, { host, report }) => {
        const fields = step.fields.flatMap((path) => ports.secretSources.get(path) ?? []);
        const resolved = await resolveSecrets(host, fields, { report, document: ports.document });
        if (!resolved.ok) return resolved;
        for (const [path, secret] of resolved.value) {
          const checked = ports.checkSecret(path, secret);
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
      check: async () => ok(hasAsked ? "done" : "todo"),
      run: async ({ tokenField, joining }, { host, secrets, report }) => {
        const token = secrets.get(tokenField);
        if (token === undefined) return fail("secret", `no value for ${tokenField}`);
        const asked = await askCluster(
          host,
          { token, joining, onHandedOver: (stack) => ports.handover.record(stack) },
          report,
        );
        if (!asked.ok) return asked;
        if (asked.value !== undefined) ports.warn(asked.value);
        hasAsked = true;
        return ok(undefined);
      },
    },
    "node:found": {
      argv: () => [],
      check: async () => ok(hasAsked ? "done" : "todo"),
      run: async ({ server }, { host }) => {
        if (await isKubernetesAt(host, server)) {
          return fail("cluster-exists", `cluster.endpoint: this cluster exists already: ${server} answers`, {
            hint: "give this node a join token; or another cluster.endpoint, if it is to found a cluster of its own",
          });
        }
        hasAsked = true;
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
    "node:earlier": earlierExecutor,
    "node:part": partExecutor(ports.warn),
    "node:baseline": {
      argv: () => [],
      check: async (step) => ok(ports.baseline.isRecorded(step) ? "done" : "todo"),
      run: async (step, { host }) => {
        const digests = await digestFiles(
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

/** The digests of the files as they are on the node, secrets filled in: drift is what differs from these. */
export async function digestFiles(host: Host, paths: readonly string[]): Promise<Result<RenderedDigests, AppError>> {
  const digests: Record<string, string> = {};
  for (const path of [...paths].sort()) {
    const bytes = await host.files.read(path);
    if (!bytes.ok) return fail("digest", `cannot read ${path} back`, { cause: bytes.error });
    digests[path] = sha256Of(bytes.value);
  }
  return ok(digests);
}
