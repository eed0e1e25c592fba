/** Trims the node's own filesystems when their turn has come. */
import type { TrimAnswer } from "../../api/care.ts";
import { formatSize } from "../../disks/describe.ts";
import { findMounts } from "../../disks/read-inventory.ts";
import { trim } from "../../disks/trim.ts";
import { type Care, type CareEvent, readRecords, writeRecords } from "./records.ts";
import { dueAt, TRIM_PERIOD_MS } from "./schedule.ts";

export async function tendTrims(care: Care, points: readonly string[]): Promise<void> {
  const { host, state, machineId, signal } = care;
  const turn = (recorded?: string): string => dueAt(machineId, TRIM_PERIOD_MS, host.clock.nowMs(), recorded);
  const before = readRecords(state, "trims");
  const records = points.map((mount): TrimAnswer => {
    const known = before.find((each) => each.mount === mount);
    return { mount, state: "waiting", ...known, dueAt: turn(known?.dueAt) };
  });
  writeRecords(care, "trims", records);
  for (const [at, { mount, last, dueAt: due }] of records.entries()) {
    if (Date.parse(due) > host.clock.nowMs() || state.operations.running() !== undefined) continue;
    // On a bare mount point fstrim would trim the filesystem around it, and succeed.
    if (!(await findMounts(host)).some(({ point, isReadOnly }) => point === mount && !isReadOnly)) continue;
    const outcome = await trim(host, mount);
    if (signal.aborted) return;
    const events: CareEvent[] = [];
    if (outcome.state === "trimmed") {
      const { trimmedBytes } = outcome;
      const now = new Date(host.clock.nowMs()).toISOString();
      records[at] = { mount, state: "trimmed", last: { at: now, trimmedBytes }, dueAt: turn() };
      events.push({ kind: "trimmed", severity: "info", message: `${mount} is trimmed: ${formatSize(trimmedBytes)}` });
    } else records[at] = { mount, ...outcome, ...(last && { last }), dueAt: turn() };
    if (outcome.state === "failed")
      events.push({
        kind: "trim-failed",
        severity: "warning",
        message: `${mount} could not be trimmed: ${outcome.problem}`,
      });
    writeRecords(care, "trims", records, events);
  }
}
