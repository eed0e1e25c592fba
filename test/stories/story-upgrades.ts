/** Fakes a node's slots and trial boots behind the real API routes, and its cluster behind kubectl. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hashChunk, totalChunkBytes } from "../../lib/bundle/chunks.ts";
import type { Range, ReleaseAnswer, TrialBootBody, UpgradeAnswer, UpgradePlan } from "../../api/upgrade.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { formatOperationBusyMessage } from "../../state/model.ts";
import { beginOperation, type OperationHandle } from "../../state/runner.ts";
import type { OsUpgradeStartOptions, UpgradeStartResult, UpgradeService } from "../../supervisor/upgrade/model.ts";
import type { FakeK0s } from "../support/fake-k0s.ts";
import { fakeKube } from "../support/fake-k0s/kube.ts";
import type { StoryNode } from "./story-node.ts";

export const OLD_STORY_RELEASE: ReleaseAnswer = {
  version: "1.0.0",
  digest: "a".repeat(64),
  k0sVersion: "v1.36.3+k0s.2",
};
export const PRE_UPGRADE_BACKUP = "corium-c2-18a8b93f-20260131T120000.000Z.tar.age";
export const NEW_STORY_RELEASE: ReleaseAnswer = { ...OLD_STORY_RELEASE, version: "1.1.0", digest: "b".repeat(64) };

const BUNDLE_BYTES = 600_000;
/** Builds a fake bundle: the release as JSON, padded with spaces. */
const bundleOf = (release: ReleaseAnswer): Buffer => Buffer.from(JSON.stringify(release).padEnd(BUNDLE_BYTES));

export function createTempBundleDirectory(): {
  write: (release: ReleaseAnswer) => string;
  [Symbol.dispose]: () => void;
} {
  const directory = mkdtempSync(join(tmpdir(), "corium-bundles-"));
  return {
    write(release) {
      const path = join(directory, `${release.version}.raucb`);
      writeFileSync(path, bundleOf(release));
      return path;
    },
    [Symbol.dispose]: () => rmSync(directory, { recursive: true }),
  };
}

export interface FakeSlots {
  is: UpgradeAnswer;
  /** Runs instead of the trial boot. Returns the reason why the release fails, or undefined for success. */
  onTrial: () => string | undefined | Promise<string | undefined>;
  /** The recipient keys of the backup that the node made before a trial boot. */
  backedUpFor?: readonly string[];
  /** The field names of all requests to start a trial boot. */
  readonly told: string[];
  /** The release that any bundle URL resolves to. */
  download: ReleaseAnswer;
}

export function installFakeSlots({ services, state }: StoryNode): FakeSlots {
  const slots: FakeSlots = {
    is: { architecture: "amd64", running: OLD_STORY_RELEASE, failed: [], snapshots: [] },
    onTrial: () => undefined,
    download: NEW_STORY_RELEASE,
    told: [],
  };
  let bundle: Buffer = Buffer.alloc(0);
  const planTo = ({ version, digest, k0sVersion }: ReleaseAnswer): UpgradePlan => {
    const to = { version, digest, k0sVersion };
    const from = slots.is.running;
    const k0s = from.k0sVersion === to.k0sVersion ? "same" : "minor";
    const isWorker = state.baseline.get()?.document.text.startsWith("role: worker") === true;
    const backup = k0s === "minor" && !isWorker && { backupFolder: "/backups" };
    return {
      from,
      to,
      k0s,
      ...backup,
      effects: ["the node reboots"],
      oneWay: k0s === "minor" ? ["the datastore"] : [],
    };
  };
  const begin = (
    kind: "stage" | "upgrade",
    { requester }: OsUpgradeStartOptions,
    work: (run: OperationHandle) => unknown,
  ): UpgradeStartResult => {
    const run = beginOperation(services, kind, requester);
    if (!run.ok) return fail("busy", formatOperationBusyMessage(run.error));
    return ok({
      operation: run.value.id,
      ended: Promise.resolve(run.value).then(async (own) => {
        await work(own);
      }),
    });
  };
  const planned = (to: ReleaseAnswer): UpgradeStartResult => ok({ plan: planTo(to), ended: Promise.resolve() });
  const checkBundle = (retryFailed = false) => {
    const release = JSON.parse(bundle.toString()) as ReleaseAnswer;
    if (release.digest === slots.is.running.digest) return fail("already-running", "this node runs that already");
    const hasFailed = slots.is.failed.some(({ digest }) => digest === release.digest);
    return hasFailed && !retryFailed
      ? fail("failed-before", "it was tried before", { hint: "--retry-failed" })
      : ok(release);
  };
  const start = async (
    to: ReleaseAnswer | undefined,
    request: TrialBootBody & OsUpgradeStartOptions,
  ): Promise<UpgradeStartResult> => {
    const other = state.operations.running();
    slots.told.push(...Object.keys(request));
    if (other !== undefined) return fail("busy", formatOperationBusyMessage(other));
    if (to === undefined) return fail("not-staged", "the other slot has no such release");
    if (request.isDryRun) return planned(to);
    const hasNoKey = request.skipBackup !== true && request.backupRecipients === undefined;
    if (planTo(to).backupFolder !== undefined && hasNoKey)
      return fail("backup", "there is no public key to encrypt the backup with");
    return begin("upgrade", request, async (run) => {
      const { running, failed, snapshots } = slots.is;
      if (planTo(to).backupFolder !== undefined && request.skipBackup !== true)
        slots.backedUpFor = request.backupRecipients ?? [];
      const { version, digest, k0sVersion } = to;
      const release = { version, digest, k0sVersion };
      const base = { architecture: "amd64", failed, snapshots };
      slots.is = { ...base, running, target: { ...release, state: "trial" } };
      run.report("waiting for k0s to respond");
      const reason = await slots.onTrial();
      slots.is =
        reason === undefined
          ? { ...base, running: release, previous: running }
          : { ...base, running, failed: [{ ...release, at: "2026-01-31T12:00:00Z", reason }], snapshots };
      run.end(reason === undefined ? { phase: "succeeded" } : { phase: "rolled-back", failureReason: reason });
    });
  };
  const upgrades: UpgradeService = {
    async status() {
      const open = state.operations.running();
      const backup = {
        path: `/backups/${PRE_UPGRADE_BACKUP}`,
        at: "2026-01-31T12:00:00Z",
        version: OLD_STORY_RELEASE.version,
      };
      if (open?.kind !== "upgrade" && open?.kind !== "stage")
        return ok({ ...slots.is, ...(slots.backedUpFor && { backup }) });
      const { id, kind, message } = open;
      return ok({ ...slots.is, operation: { id, kind, ...(message === undefined ? {} : { message }) } });
    },
    async offer(chunks) {
      bundle = Buffer.concat([bundle], totalChunkBytes(chunks));
      const missing: Range[] = [];
      let at = 0;
      for (const [length, name] of chunks) {
        if (hashChunk(bundle.subarray(at, at + length)) !== name) missing.push([at, length]);
        at += length;
      }
      return ok(missing);
    },
    receive: async (offset, bytes) => ok(bundle.set(bytes, offset)),
    async stage(request) {
      if (request.url !== undefined) {
        return begin("stage", request, (run) => {
          bundle = bundleOf(slots.download);
          const checked = checkBundle(request.retryFailed);
          return checked.ok ? run.succeed() : run.fail(checked.error.message);
        });
      }
      const release = checkBundle(request.retryFailed);
      if (!release.ok) return release;
      if (request.isDryRun) return planned(release.value);
      return begin("stage", request, (run) => {
        const { previous: _, ...rest } = slots.is;
        slots.is = { ...rest, target: { ...release.value, state: "staged" } };
        run.succeed();
      });
    },
    apply: (request) => start(slots.is.target, request),
    rollback: (request) => start(slots.is.previous, request),
    async kernelArgs(request) {
      const { running = [], pending } = slots.is.kernelArgs ?? {};
      if (pending === undefined) return fail("already-running", "this node runs with them already");
      if (request.isDryRun) return planned(slots.is.running);
      return begin("upgrade", request, async (run) => {
        const reason = await slots.onTrial();
        const kernelArgs =
          reason === undefined
            ? { running: pending }
            : { running, pending, failure: { at: "2026-01-31T12:00:00Z", reason } };
        slots.is = { ...slots.is, kernelArgs };
        run.end(reason === undefined ? { phase: "succeeded" } : { phase: "rolled-back", failureReason: reason });
      });
    },
  };
  Object.assign(services, { upgrades });
  return slots;
}

/** The state that the nodes of one cluster share. Assign it to the `k0s` of each. */
export type StoryCluster = Pick<FakeK0s, "kube" | "controlPlane">;

export const createStoryCluster = (members: readonly string[], kubelets: readonly string[]): StoryCluster => ({
  kube: fakeKube(...kubelets),
  controlPlane: { members, leader: members[0] ?? "" },
});
