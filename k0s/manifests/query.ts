/**
 * Checks manifest stacks against the cluster: what k0s refuses, whether their objects exist, and how to make k0s retry.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findClusterObjects } from "../objects/query.ts";
import {
  findLiveObject,
  apiKindKey,
  parseUnknownKubernetesKinds,
  parseManifestObjects,
  formatObjectName,
  type ManifestObject,
} from "../objects/batch.ts";
import { hasSecretContent } from "../secret-content.ts";
import { K0S_MANIFESTS_DIR } from "../paths.ts";
import { waitForCondition, type K0sWaitContext } from "../service/control.ts";
import { isManifestObjectApplied } from "./applied.ts";
import {
  isTransientRejection,
  parseManifestRejection,
  type ManifestRejection,
  formatManifestRejection,
} from "./refusals.ts";

const JOURNAL_TIMEOUT_MS = 20_000;
const TOUCH_TIMEOUT_MS = 10_000;
const JOURNAL_LINES = 5_000;
const MAX_FILE_BYTES = 2 * 1024 * 1024;
/** A journal range that is shorter than this needs no limit on its lines. */
const SHORT_RANGE_MS = 60_000;

export const manifestStackPath = (stack: string): string => `${K0S_MANIFESTS_DIR}/${stack}`;

/**
 * Reads each stack's latest rejection after `afterMs` from this boot's journal. Returns undefined if the journal cannot
 * be read.
 */
export async function readManifestRejections(
  host: Host,
  afterMs: number,
): Promise<ReadonlyMap<string, ManifestRejection> | undefined> {
  const since = Math.max(0, Math.floor(afterMs / 1000));
  const argv = [
    "journalctl",
    "--no-pager",
    "--boot",
    // A rejection quotes the rejected object, and without --all journalctl omits messages over 4 KiB.
    "--all",
    "--output=json",
    "--output-fields=MESSAGE",
    "--unit=k0scontroller.service",
    `--since=@${since}`,
    // With --lines, journalctl steps back through that many entries even if they are older than --since.
    ...(host.clock.nowMs() - afterMs < SHORT_RANGE_MS ? [] : [`--lines=${JOURNAL_LINES}`]),
  ];
  const result = await host.exec({ argv, timeoutMs: JOURNAL_TIMEOUT_MS });
  if (result.exitCode !== 0) return undefined;
  const refusals = result.stdout.split("\n").flatMap((line) => parseManifestRejection(line) ?? []);
  return new Map(refusals.filter(({ atMs }) => atMs > afterMs).map((refusal) => [refusal.stack, refusal]));
}

/** Reads the objects in a stack's manifest files on disk. */
export async function readStackManifests(host: Host, stack: string): Promise<readonly ManifestObject[]> {
  const objects: ManifestObject[] = [];
  for (const path of await yamlFiles(host, stack)) {
    const text = await host.files.readText(path, { maxBytes: MAX_FILE_BYTES });
    if (!text.ok) continue;
    const origin = hasSecretContent(text.value) && { isSecret: true };
    objects.push(...parseManifestObjects(text.value).map((object) => ({ ...object, ...origin })));
  }
  return objects;
}

async function yamlFiles(host: Host, stack: string): Promise<readonly string[]> {
  const names = await host.files.list(manifestStackPath(stack));
  return names.ok
    ? names.value.filter((name) => name.endsWith(".yaml")).map((name) => `${manifestStackPath(stack)}/${name}`)
    : [];
}

/** Returns the wall-clock time of the latest write to any of a stack's files. */
export async function readStackModifiedMs(host: Host, stack: string): Promise<number> {
  const stats = await Promise.all((await yamlFiles(host, stack)).map((path) => host.files.stat(path)));
  return Math.max(0, ...stats.map((stat) => (stat.ok ? (stat.value?.mtimeMs ?? 0) : 0)));
}

/** Returns a text that changes whenever one of a stack's files is written, added or removed. */
export async function readStackVersion(host: Host, stack: string): Promise<string> {
  const stats = await Promise.all((await yamlFiles(host, stack)).map((path) => host.files.stat(path)));
  return stats.map((stat) => (stat.ok ? `${stat.value?.mtimeMs} ${stat.value?.sizeBytes}` : "")).join();
}

/**
 * Makes k0s retry a stack by rewriting its first file unchanged, because k0s reapplies a stack only when a file
 * changes.
 */
export async function triggerStackRetry(host: Host, stack: string): Promise<Result<void, AppError>> {
  const [path] = await yamlFiles(host, stack);
  if (path === undefined) return ok(undefined);
  const [stat, content] = [await host.files.stat(path), await host.files.read(path)];
  if (!stat.ok) return stat;
  if (!content.ok) return content;
  return host.files.write(path, content.value, { mode: stat.value?.mode ?? 0o600 });
}

/**
 * Makes k0s retry one of its own stacks. Unlike `triggerStackRetry`, this cannot undo a write that k0s makes at the same
 * time.
 */
export async function touchStackFiles(host: Host, stack: string): Promise<Result<void, AppError>> {
  const argv = ["touch", "--no-create", ...(await yamlFiles(host, stack))];
  const { exitCode, stderr } = await host.exec({ argv, timeoutMs: TOUCH_TIMEOUT_MS });
  return exitCode === 0 ? ok(undefined) : fail("exec", stderr.trim() || "touch did not finish");
}

/** Returns true if the kinds that a rejection reported as missing now exist, and false if it reported none. */
export async function areMissingKindsAvailable(
  host: Host,
  { reasons }: ManifestRejection,
  wanted: readonly ManifestObject[],
): Promise<boolean> {
  const missing = new Set(reasons.flatMap(parseUnknownKubernetesKinds));
  const samples = [...missing].flatMap((kind) => wanted.find((object) => apiKindKey(object) === kind) ?? []);
  if (samples.length === 0) return false;
  const found = await findClusterObjects(host, samples);
  return found.ok && found.value.unknownKinds.size === 0;
}

const MANIFESTS_REFUSED_HINT =
  "the document is applied and was not rolled back; fix the rejected objects and apply again";
/** k0s's ten attempts take a minute, and after a restart it needs another minute to become the leader. */
const STACKS_TIMEOUT_MS = 5 * 60_000;

/** Waits until every object of these stacks is in the cluster. On failure, the error names what k0s refuses and why. */
export async function waitForManifestStacks(
  context: K0sWaitContext,
  { stacks, sinceMs }: { readonly stacks: readonly string[]; readonly sinceMs: number },
): Promise<Result<void, AppError>> {
  const { host } = context;
  let afterMs = sinceMs;
  /** Seeing an object once is enough, because a Job may finish and be deleted quickly. */
  const seen = new Set<string>();
  return waitForCondition(context, {
    what: `k0s to apply the manifests of ${stacks.join(", ")}`,
    timeoutMs: STACKS_TIMEOUT_MS,
    probe: async () => {
      const refusals = await readManifestRejections(host, afterMs);
      const unfinished: string[] = [];
      for (const stack of stacks) {
        const wanted = await readStackManifests(host, stack);
        const refusal = refusals?.get(stack);
        const rejectionMessage = refusal === undefined ? undefined : formatManifestRejection(refusal, wanted);
        if (refusal?.isLast === true) {
          if (!isTransientRejection(refusal) && !(await areMissingKindsAvailable(host, refusal, wanted))) {
            return fail("manifests-refused", rejectionMessage ?? "", { hint: MANIFESTS_REFUSED_HINT });
          }
          afterMs = Math.max(afterMs, refusal.atMs);
          const retried = await triggerStackRetry(host, stack);
          if (!retried.ok) return retried;
        }
        const keyOf = (object: ManifestObject): string => `${stack} ${apiKindKey(object)} ${formatObjectName(object)}`;
        const unseen = wanted.filter((object) => !seen.has(keyOf(object)));
        const found = await findClusterObjects(host, unseen);
        if (!found.ok) return ok(found.error.message);
        // k0s logs nothing when an attempt succeeds, so success is inferred from silence.
        const isSettled = host.clock.nowMs() - Math.max(sinceMs, refusal?.atMs ?? 0) >= SETTLED_MS;
        for (const object of unseen) {
          if (isManifestObjectApplied(object, findLiveObject(object, found.value), isSettled)) seen.add(keyOf(object));
        }
        const missing = unseen.filter((object) => !seen.has(keyOf(object)));
        if (missing.length > 0)
          unfinished.push(
            rejectionMessage ?? `not applied yet: ${missing.slice(0, 5).map(formatObjectName).join(", ")}`,
          );
      }
      return ok(unfinished.length === 0 ? undefined : unfinished.join("; "));
    },
  });
}

/**
 * This is longer than k0s's pause between attempts. After it, an existing object counts as current even if k0s parsed
 * its manifest differently.
 */
const SETTLED_MS = 30_000;
