/**
 * Watches this node's RAID arrays. Every few seconds the watch reads two kernel files, and it inspects the arrays fully
 * only if they changed, or periodically as a safety net (docs/adr/0303-array-watch.md).
 */
import { findArrayProblem } from "../../api/checks/arrays.ts";
import { formatFix } from "../../api/checks/report.ts";
import type { DiskIdentity, OwnedStorage } from "../../lib/core/disk.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { ExpectedArray } from "../../raid/report.ts";
import { formatArrayStartHint } from "../../raid/start.ts";
import type { RaidArrayEvent, RaidMaintenanceAction, ArrayWatchState } from "../../raid/watch.ts";
import { planArrayMaintenance } from "../../raid/watch.ts";
import { executeArrayAction, readRaidStateFingerprint, inspectArrays } from "../../raid/maintain.ts";
import { withArrayStartHint } from "../node/storage/array-stopped.ts";
import type { DiskIdentityReader } from "../node/storage/disk-identities.ts";
import { listActiveOwnedStorage } from "../node/storage/storage-in-use.ts";
import {
  type WatcherStateStore,
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  createWatcher,
  type WatcherDependencies,
} from "../node/watch/watch-loop.ts";
import { hasRaidAssemblyFinished, toExpectedRaidArray } from "../node/storage/array-stopped.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { createWriteCacheGuard, listUnmappedArrays } from "./write-caches.ts";

export interface ArrayWatchDependencies extends WatcherDependencies<
  "owned" | "meta" | "operations" | "replacements" | "baseline" | "documents"
> {
  readonly identities: DiskIdentityReader;
}

const POLL_MS = 3_000;
/** The interval on a node in service that has no array, and no operation that could create one. */
const UNUSED_POLL_MS = 15_000;
const FULL_INSPECTION_INTERVAL_MS = 60_000;

export function createArrayWatcher(watch: ArrayWatchDependencies): Watcher {
  const { host } = watch;
  const memory = createWatcherStateStore<ArrayWatchState | undefined>(watch, undefined);
  const readDocument = createCurrentDocumentReader(watch.state);
  const turnOffWriteCaches = createWriteCacheGuard(watch);
  let seen: string | undefined;
  let inspectedAtMs = 0;
  let isUnused = false;
  async function inspectIfChanged(): Promise<void> {
    const arrays = listActiveOwnedStorage(watch.state).filter(({ kind }) => kind === "raid");
    const { meta, operations } = watch.state;
    isUnused = arrays.length === 0 && meta.get("in-service-at-ms") !== undefined && operations.running() === undefined;
    if (arrays.length === 0) return;
    const now = await readRaidStateFingerprint(host);
    const document = readDocument()?.document;
    await turnOffWriteCaches(document === undefined ? [] : listUnmappedArrays(document), now);
    // A new array changes constantly while it syncs, and the first boot needs the CPU.
    const canWait = now === seen || (seen !== undefined && isProvisioning(watch.state));
    if (canWait && host.clock.monotonicMs() - inspectedAtMs < FULL_INSPECTION_INTERVAL_MS) return;
    inspectedAtMs = host.clock.monotonicMs();
    await inspectAndRepairArrays(watch, arrays, memory);
    // If it was too early to decide anything, the next poll inspects again.
    if (memory.value !== undefined) seen = now;
  }
  return createWatcher(watch, {
    poll: inspectIfChanged,
    memory,
    pollMs: () => (isUnused ? UNUSED_POLL_MS : POLL_MS),
    failure: "failed to check the RAID arrays",
  });
}

/**
 * Inspects the arrays once, emits the resulting events and runs the repairs. The memory stays empty while the boot is
 * still assembling arrays.
 */
export async function inspectAndRepairArrays(
  watch: ArrayWatchDependencies,
  arrays: readonly OwnedStorage[],
  memory: WatcherStateStore<ArrayWatchState | undefined>,
): Promise<void> {
  const { host, state } = watch;
  const isFirst = memory.value === undefined;
  const leaving = state.replacements.open()?.old;
  const wanted = arrays
    .map(toExpectedRaidArray)
    .map((array) => (leaving === undefined ? array : withoutDisk(array, leaving)));
  const identities = await watch.identities();
  const found = await inspectArrays(host, wanted, identities);
  if (isFirst && found.arrays.some(({ path }) => path === undefined) && !(await hasRaidAssemblyFinished(host))) return;
  const actionable = isProvisioning(state) ? { ...found, returned: [] } : found;
  const decided = planArrayMaintenance(memory.value, actionable, leaving?.serial === undefined ? [] : [leaving.serial]);
  recordWatcherEvents(watch, ...decided.events.map(withFix));
  for (const array of isFirst ? found.arrays : []) {
    const recorded = arrays.find(({ uuid }) => uuid === array.uuid);
    const { awaitsStart } = await withArrayStartHint(watch, array, recorded, identities);
    if (awaitsStart === undefined) continue;
    const message = `array ${array.name}: ${formatArrayStartHint(array.name, awaitsStart)}`;
    recordWatcherEvents(watch, { kind: "array-awaits-start", severity: "error", message });
  }
  memory.value = decided.memory;
  // Save before the actions, which may take a long time.
  await memory.save();
  for (const action of decided.actions) await runAction(watch, action);
}

async function runAction(watch: ArrayWatchDependencies, action: RaidMaintenanceAction): Promise<void> {
  const result = await executeArrayAction(watch.host, action);
  if (result.ok) return;
  watch.emit(formatError(result.error));
  if (action.kind !== "re-add") return;
  recordWatcherEvents(watch, {
    kind: "array-member-refused",
    severity: "warning",
    message: `array ${action.name}: ${action.device} reappeared but could not be re-added: ${result.error.details?.at(-1) ?? result.error.message}`,
  });
}

/** Ends the event of a fault with the fix that the status gives. */
function withFix({ faulty, ...event }: RaidArrayEvent): RaidArrayEvent {
  const problem = faulty && findArrayProblem(faulty);
  return problem === undefined ? event : { ...event, message: `${event.message}; ${formatFix(problem)}` };
}

/** A disk that is being replaced must be neither reported as missing nor re-added. */
const withoutDisk = (array: ExpectedArray, leaving: DiskIdentity): ExpectedArray => ({
  ...array,
  disks: (array.disks ?? []).filter((disk) => !isSameDisk(disk, leaving)),
});

/** Installation and bootstrap create and start arrays themselves. */
const isProvisioning = (state: ArrayWatchDependencies["state"]): boolean => {
  const kind = state.operations.running()?.kind;
  return kind === "bootstrap" || kind === "install";
};
