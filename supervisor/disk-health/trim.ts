/** Runs fstrim on each of the node's own filesystems when it is due. */
import type { TrimAnswer } from "../../api/care.ts";
import { formatSize } from "../../disks/describe.ts";
import { findMounts } from "../../disks/read-inventory.ts";
import { trim } from "../../disks/trim.ts";
import { type Care, type CareEvent, readRecords, writeRecords } from "./records.ts";
import { dueAt, TRIM_PERIOD_MS } from "./schedule.ts";

export async function tendTrims(context: Care, mountPoints: readonly string[]): Promise<void> {
  const { host, state, machineId, signal } = context;
  const nextDueTime = (recorded?: string): string => dueAt(machineId, TRIM_PERIOD_MS, host.clock.nowMs(), recorded);
  const previous = readRecords(state, "trims");
  const records = mountPoints.map((mount): TrimAnswer => {
    const existing = previous.find((each) => each.mount === mount);
    return { mount, state: "waiting", ...existing, dueAt: nextDueTime(existing?.dueAt) };
  });
  writeRecords(context, "trims", records);
  for (const [at, { mount, last, dueAt: due }] of records.entries()) {
    if (Date.parse(due) > host.clock.nowMs() || state.operations.running() !== undefined) continue;
    // Skip a mount point with nothing mounted, where fstrim would trim the parent filesystem and report success.
    if (!(await findMounts(host)).some(({ point, isReadOnly }) => point === mount && !isReadOnly)) continue;
    const outcome = await trim(host, mount);
    if (signal.aborted) return;
    const events: CareEvent[] = [];
    if (outcome.state === "trimmed") {
      const { trimmedBytes } = outcome;
      const now = new Date(host.clock.nowMs()).toISOString();
      records[at] = { mount, state: "trimmed", last: { at: now, trimmedBytes }, dueAt: nextDueTime() };
      events.push({ kind: "trimmed", severity: "info", message: `${mount} is trimmed: ${formatSize(trimmedBytes)}` });
    } else records[at] = { mount, ...outcome, ...(last && { last }), dueAt: nextDueTime() };
    if (outcome.state === "failed")
      events.push({
        kind: "trim-failed",
        severity: "warning",
        message: `${mount} could not be trimmed: ${outcome.problem}`,
      });
    writeRecords(context, "trims", records, events);
  }
}
