/**
 * Watches the arrays of this node as long as the daemon runs. Two files of the kernel are read every few seconds; only
 * when they differ is anything else looked at, and now and then without a reason (docs/adr/0303-array-watch.md).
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
const SAFETY_MS = 60_000;

export function arrayWatcher(watch: ArrayWatch): Watcher {
  const { host } = watch;
  const memory = remembered<Memory | undefined>(watch, undefined);
  let seen: string | undefined;
  let lookedAtMs = 0;
  async function lookIfChanged(): Promise<void> {
    const arrays = storageInUse(watch.state).filter(({ kind }) => kind === "raid");
    if (arrays.length === 0) return;
    const now = await glance(host);
    if (now === seen && host.clock.monotonicMs() - lookedAtMs < SAFETY_MS) return;
    lookedAtMs = host.clock.monotonicMs();
    await tendArrays(watch, arrays, memory);
    // What is not there yet is asked for again at the next look.
    if (memory.value !== undefined) seen = now;
  }
  return watcher(watch, { look: lookIfChanged, memory, pollMs: POLL_MS, failure: "arrays could not be watched" });
}

/** One close look with all that follows from it. The memory stays empty while it is too early to say anything. */
export async function tendArrays(
  watch: ArrayWatch,
  arrays: readonly OwnedStorage[],
  memory: Remembered<Memory | undefined>,
): Promise<void> {
  const { host, state } = watch;
  const isFirst = memory.value === undefined;
  const leaving = state.replacements.open()?.old;
  const wanted = arrays.map(wantedArray).map((array) => (leaving === undefined ? array : without(array, leaving)));
  const identities = await watch.identities();
  const found = await look(host, wanted, identities);
  if (isFirst && found.arrays.some(({ path }) => path === undefined) && !(await isStarted(host))) return;
  const shown = isBusy(state) ? { ...found, returned: [] } : found;
  const decided = decide(memory.value, shown, leaving?.serial === undefined ? [] : [leaving.serial]);
  tell(watch, ...decided.events);
  for (const array of isFirst ? found.arrays : []) {
    const recorded = arrays.find(({ uuid }) => uuid === array.uuid);
    const { awaitsStart } = await withAwaitedStart(watch, array, recorded, identities);
    if (awaitsStart === undefined) continue;
    const message = `array ${array.name}: ${startAdvice(array.name, awaitsStart)}`;
    tell(watch, { kind: "array-awaits-start", severity: "error", message });
  }
  memory.value = decided.memory;
  // Before the actions, which may take long.
  await memory.save();
  for (const action of decided.actions) await act(watch, action);
}

async function act(watch: ArrayWatch, action: ArrayAction): Promise<void> {
  const done = await carryOut(watch.host, action);
  if (done.ok) return;
  watch.say(formatError(done.error));
  if (action.kind !== "re-add") return;
  tell(watch, {
    kind: "array-member-refused",
    severity: "warning",
    message: `array ${action.name}: ${action.device} came back but could not be added: ${done.error.details?.at(-1) ?? done.error.message}`,
  });
}

/** A disk that is being replaced is neither missed nor taken back. */
const without = (array: WantedArray, leaving: DiskIdentity): WantedArray => ({
  ...array,
  disks: (array.disks ?? []).filter((disk) => !sameDisk(disk, leaving)),
});

/** Bootstrap makes and starts arrays itself. */
const isBusy = (state: ArrayWatch["state"]): boolean => {
  const kind = state.operations.running()?.kind;
  return kind === "bootstrap" || kind === "install";
};
