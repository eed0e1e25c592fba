/** Scrubs the node's own RAID arrays one md device at a time, and pauses whenever a rebuild runs. */
import type { ScrubResult } from "../../api/disk-health.ts";
import { readArraySyncStates, startRaidScrub, stopRaidScrub } from "../../raid/scrub/control.ts";
import {
  advanceScrubProgress,
  INITIAL_SCRUB_PROGRESS,
  toPausedScrubProgress,
  withScrubStarted,
  type ArraySyncState,
} from "../../raid/scrub/progress.ts";
import {
  type DiskHealthContext,
  type DiskHealthEvent,
  readDiskHealthRecords,
  type ScrubRecord,
  writeDiskHealthRecords,
} from "./records.ts";
import { computeDiskMaintenanceDueTime, SCRUB_PERIOD_MS } from "./schedule.ts";

export interface ScrubTarget extends Pick<ScrubRecord, "array" | "uuids"> {
  /** The array was created with `--assume-clean`, so its disks differ wherever nothing has been written yet. */
  readonly isAssumedClean?: true;
}

/**
 * Polls the arrays once and starts, pauses or completes scrubs as needed. Returns true while one of Corium's scrubs is
 * running.
 */
export async function advanceRaidScrubs(context: DiskHealthContext, targets: readonly ScrubTarget[]): Promise<boolean> {
  const { host, state, machineId, bootId } = context;
  const all = await readArraySyncStates(host);
  const nowMs = host.clock.nowMs();
  const findSyncFacts = (uuid: string | undefined): ArraySyncState | undefined =>
    all.find((each) => each.uuid === uuid);
  const previous = readDiskHealthRecords(state, "scrubs");
  const events: DiskHealthEvent[] = [];
  const records = targets.flatMap((target): ScrubRecord[] => {
    const { array, uuids } = target;
    const existing = previous.find((each) => each.uuids[0] === uuids[0]);
    const parts = uuids.flatMap((uuid) => findSyncFacts(uuid) ?? []);
    if (existing === undefined && parts.length === 0) return [];
    const record = {
      ...existing,
      array,
      uuids,
      dueAt: computeDiskMaintenanceDueTime(machineId, SCRUB_PERIOD_MS, nowMs, existing?.dueAt),
    };
    if (record.run === undefined) return [record];
    const run = advanceScrubProgress(record.run, findSyncFacts(uuids[record.run.part]), bootId);
    if (run.part < uuids.length) return [{ ...record, run }];
    const last = buildScrubResult(parts, run.mismatches, nowMs);
    events.push(...buildScrubEvents(target, parts, last, record.last));
    return [{ array, uuids, last, dueAt: computeDiskMaintenanceDueTime(machineId, SCRUB_PERIOD_MS, nowMs) }];
  });
  writeDiskHealthRecords(context, "scrubs", records, events);

  const update = (index: number, record: ScrubRecord, newEvents: readonly DiskHealthEvent[] = []): void => {
    records[index] = record;
    writeDiskHealthRecords(context, "scrubs", records, newEvents);
  };
  // md syncs only one array at a time on shared disks, so a rebuild would have to wait for the scrub to finish.
  const isRebuilding =
    state.replacements.open() !== undefined ||
    all.some(({ action }) => ["recover", "resync", "reshape"].includes(action));
  for (const [index, record] of records.entries()) {
    const facts = findSyncFacts(record.uuids[record.run?.part ?? 0]);
    if (record.run?.check === undefined || facts === undefined) continue;
    if (!isRebuilding) return true;
    // Record the pause first, because a check that is stopped before its first checkpoint looks like a finished one.
    update(index, { ...record, run: toPausedScrubProgress(record.run) });
    await stopRaidScrub(host, facts.device);
  }
  if (isRebuilding || all.some(({ action }) => action === "check" || action === "repair")) return false;

  for (const [index, { problem, ...record }] of records.entries()) {
    const run = record.run ?? INITIAL_SCRUB_PROGRESS;
    const facts = findSyncFacts(record.uuids[run.part]);
    const isDue = record.run !== undefined || Date.parse(record.dueAt) <= nowMs;
    if (!isDue || facts === undefined || !record.uuids.every((uuid) => findSyncFacts(uuid)?.isWhole === true)) continue;
    const startResult = await startRaidScrub(host, facts.device, run.position);
    if (startResult.ok) {
      const event = {
        kind: "array-scrubbing",
        severity: "info",
        message: `started scrubbing array ${record.array}`,
      } as const;
      update(index, { ...record, run: withScrubStarted(run, facts, bootId) }, record.run === undefined ? [event] : []);
      return true;
    }
    const message = `failed to scrub array ${record.array}: ${startResult.error.message}; retrying every hour`;
    const event = { kind: "array-scrub-failed", severity: "warning", message } as const;
    update(index, { ...record, problem: startResult.error.message }, problem === undefined ? [event] : []);
  }
  return false;
}

const buildScrubResult = (parts: readonly ArraySyncState[], mismatchedSectors: number, nowMs: number): ScrubResult => ({
  at: new Date(nowMs).toISOString(),
  mismatchedSectors,
  correctedSectors: parts.reduce((sum, { corrected }) => sum + corrected, 0),
  unreadableSectors: parts.reduce((sum, { unreadable }) => sum + unreadable, 0),
});

function buildScrubEvents(
  { array, isAssumedClean }: ScrubTarget,
  parts: readonly ArraySyncState[],
  { mismatchedSectors: mismatched, correctedSectors: corrected, unreadableSectors: unreadable }: ScrubResult,
  previous: ScrubResult | undefined,
): readonly DiskHealthEvent[] {
  const counts = `${mismatched} mismatched, ${unreadable} unreadable, ${corrected} corrected sectors`;
  const events: DiskHealthEvent[] = [
    { kind: "array-scrubbed", severity: "info", message: `finished scrubbing array ${array}: ${counts}` },
  ];
  const addEvent = (kind: string, severity: DiskHealthEvent["severity"], text: string): void =>
    void events.push({
      kind,
      severity,
      message: `array ${array}: ${text}; \`cctl status\` shows the health of its disks`,
    });
  // The copies in a mirror may differ harmlessly, but a parity mismatch is damage. See md(4), SCRUBBING AND MISMATCHES.
  const hasParity = parts.some(({ level }) => /^raid[456]$/.test(level));
  const expected = previous?.mismatchedSectors ?? (isAssumedClean ? mismatched : 0);
  if (hasParity && mismatched > 0)
    addEvent(
      "array-mismatch",
      "error",
      `parity does not match the data in ${mismatched} sectors, so compare the array's files with a backup`,
    );
  else if (mismatched > expected)
    addEvent(
      "array-mismatch",
      "warning",
      `the mirror copies differ in ${mismatched} sectors, which may be unused space or corruption`,
    );
  if (unreadable > 0) addEvent("array-unreadable", "error", `${unreadable} sectors on its member disks are unreadable`);
  const newlyCorrected = corrected - (previous?.correctedSectors ?? 0);
  if (newlyCorrected > 0)
    addEvent(
      "array-unreadable",
      "warning",
      `${newlyCorrected} unreadable sectors were repaired from the other member disks`,
    );
  return events;
}
