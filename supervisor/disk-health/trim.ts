/** Runs fstrim on each of the node's own filesystems when it is due. */
import type { TrimAnswer } from "../../api/disk-health.ts";
import { formatSize } from "../../lib/core/size.ts";
import { listMountedFilesystems } from "../../disks/read-inventory.ts";
import { trimFilesystem } from "../../disks/trim.ts";
import {
  type DiskHealthContext,
  type DiskHealthEvent,
  readDiskHealthRecords,
  writeDiskHealthRecords,
} from "./records.ts";
import { computeDiskMaintenanceDueTime, TRIM_PERIOD_MS } from "./schedule.ts";

export async function runDueFstrims(context: DiskHealthContext, mountPoints: readonly string[]): Promise<void> {
  const { host, state, machineId, signal } = context;
  const nextDueTime = (recorded?: string): string =>
    computeDiskMaintenanceDueTime(machineId, TRIM_PERIOD_MS, host.clock.nowMs(), recorded);
  const previous = readDiskHealthRecords(state, "trims");
  const records = mountPoints.map((mount): TrimAnswer => {
    const existing = previous.find((each) => each.mount === mount);
    return { mount, state: "waiting", ...existing, dueAt: nextDueTime(existing?.dueAt) };
  });
  writeDiskHealthRecords(context, "trims", records);
  for (const [at, { mount, last, dueAt: due }] of records.entries()) {
    if (Date.parse(due) > host.clock.nowMs() || state.operations.running() !== undefined) continue;
    // Skip a mount point with nothing mounted, where fstrim would trim the parent filesystem and report success.
    if (!(await listMountedFilesystems(host)).some(({ point, isReadOnly }) => point === mount && !isReadOnly)) continue;
    const outcome = await trimFilesystem(host, mount);
    if (signal.aborted) return;
    const events: DiskHealthEvent[] = [];
    if (outcome.state === "trimmed") {
      const { trimmedBytes } = outcome;
      const now = new Date(host.clock.nowMs()).toISOString();
      records[at] = { mount, state: "trimmed", last: { at: now, trimmedBytes }, dueAt: nextDueTime() };
      events.push({
        kind: "trimmed",
        severity: "info",
        message: `trimmed ${formatSize(trimmedBytes)} of unused space on ${mount}`,
      });
    } else records[at] = { mount, ...outcome, ...(last && { last }), dueAt: nextDueTime() };
    if (outcome.state === "failed")
      events.push({
        kind: "trim-failed",
        severity: "warning",
        message: `failed to trim ${mount}: ${outcome.problem}`,
      });
    writeDiskHealthRecords(context, "trims", records, events);
  }
}
