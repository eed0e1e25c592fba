/**
 * Watches this node's RAID arrays. Every few seconds the watch reads two kernel files, and it inspects the arrays fully
 * only if they changed, or periodically as a safety net (docs/adr/0303-array-watch.md).
 */
import type { DiskIdentity, OwnedStorage } from "../../lib/core/disk.ts";
import { sameDisk } from "../../lib/core/disk.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { WantedArray } from "../../raid/report.ts";
import { startAdvice } from "../../raid/start.ts";
import type { ArrayAction, Memory } from "../../raid/watch.ts";
import { decide } from "../../raid/watch.ts";
import { carryOut, glance, look } from "../../raid/tend.ts";
import { withAwaitedStart } from "../node/array-stopped.ts";
import type { ReadIdentities } from "../node/disk-identities.ts";
import { storageInUse } from "../node/storage-in-use.ts";
import { type Remembered, remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";
import { isStarted, wantedArray } from "../node/array-stopped.ts";

export interface ArrayWatch extends WatchPorts<"owned" | "meta" | "operations" | "replacements"> {
  readonly identities: ReadIdentities;
}

const POLL_MS = 3_000;
const FULL_INSPECTION_INTERVAL_MS = 60_000;

export function arrayWatcher(watch: ArrayWatch): Watcher {
  const { host } = watch;
  const memory = remembered<Memory | undefined>(watch, undefined);
  let seen: string | undefined;
  let inspectedAtMs = 0;
  async function inspectIfChanged(): Promise<void> {
    const arrays = storageInUse(watch.state).filter(({ kind }) => kind === "raid");
    if (arrays.length === 0) return;
    const now = await glance(host);
    if (now === seen && host.clock.monotonicMs() - inspectedAtMs < FULL_INSPECTION_INTERVAL_MS) return;
    inspectedAtMs = host.clock.monotonicMs();
    await tendArrays(watch, arrays, memory);
    // If it was too early to decide anything, the next poll inspects again.
    if (memory.value !== undefined) seen = now;
  }
  return watcher(watch, { look: inspectIfChanged, memory, pollMs: POLL_MS, failure: "arrays could not be watched" });
}

/**
 * Inspects the arrays once, emits the resulting events and runs the repairs. The memory stays empty while the boot is
 * still assembling arrays.
 */
export async function tendArrays(
  watch: ArrayWatch,
  arrays: readonly OwnedStorage[],
  memory: Remembered<Memory | undefined>,
): Promise<void> {
  const { host, state } = watch;
  const isFirst = memory.value === undefined;
  const leaving = state.replacements.open()?.old;
  const wanted = arrays.map(wantedArray).map((array) => (leaving === undefined ? array : withoutDisk(array, leaving)));
  const identities = await watch.identities();
  const found = await look(host, wanted, identities);
  if (isFirst && found.arrays.some(({ path }) => path === undefined) && !(await isStarted(host))) return;
  const actionable = isProvisioning(state) ? { ...found, returned: [] } : found;
  const decided = decide(memory.value, actionable, leaving?.serial === undefined ? [] : [leaving.serial]);
  tell(watch, ...decided.events);
  for (const array of isFirst ? found.arrays : []) {
    const recorded = arrays.find(({ uuid }) => uuid === array.uuid);
    const { awaitsStart } = await withAwaitedStart(watch, array, recorded, identities);
    if (awaitsStart === undefined) continue;
    const message = `array ${array.name}: ${startAdvice(array.name, awaitsStart)}`;
    tell(watch, { kind: "array-awaits-start", severity: "error", message });
  }
  memory.value = decided.memory;
  // Save before the actions, which may take a long time.
  await memory.save();
  for (const action of decided.actions) await runAction(watch, action);
}

async function runAction(watch: ArrayWatch, action: ArrayAction): Promise<void> {
  const result = await carryOut(watch.host, action);
  if (result.ok) return;
  watch.say(formatError(result.error));
  if (action.kind !== "re-add") return;
  tell(watch, {
    kind: "array-member-refused",
    severity: "warning",
    message: `array ${action.name}: ${action.device} came back but could not be added: ${result.error.details?.at(-1) ?? result.error.message}`,
  });
}

/** A disk that is being replaced must be neither reported as missing nor re-added. */
const withoutDisk = (array: WantedArray, leaving: DiskIdentity): WantedArray => ({
  ...array,
  disks: (array.disks ?? []).filter((disk) => !sameDisk(disk, leaving)),
});

/** Installation and bootstrap create and start arrays themselves. */
const isProvisioning = (state: ArrayWatch["state"]): boolean => {
  const kind = state.operations.running()?.kind;
  return kind === "bootstrap" || kind === "install";
};
