/** Reads the SMART health of every disk and reports each warning sign once per disk. */
import type { HealthProblem } from "../../api/checks/model.ts";
import { formatCauseAndFix } from "../../api/checks/report.ts";
import type { SmartAnswer } from "../../api/disk-health.ts";
import { readSmartHealth } from "../../disks/smart/read.ts";
import { type DiskIdentity, isSameDisk } from "../../lib/core/disk.ts";
import {
  type DiskHealthContext,
  type DiskHealthEvent,
  readDiskHealthRecords,
  type SmartRecord,
  writeDiskHealthRecords,
} from "./records.ts";

type Disks = ReadonlyMap<string, DiskIdentity>;

export const formatSmartDiskName = ({ serial, device }: SmartAnswer): string =>
  serial === undefined ? device : `serial ${serial} (${device})`;

export const describePredictedDiskFailure = (subject: string, reasons: readonly string[]): HealthProblem => ({
  code: "disk-failing",
  subject,
  cause: `is predicted by SMART to fail: ${reasons.join(", ")}`,
});

/**
 * Finds a disk's record by serial or WWN. The kernel device name is used only for disks that have no identity or share
 * one, as in some USB enclosures.
 */
export function findSmartRecord(records: readonly SmartRecord[], disks: Disks, name: string): SmartRecord | undefined {
  const identity = disks.get(name);
  if (identity === undefined) return undefined;
  const sameIdentityCount = [...disks.values()].filter((other) => isSameDisk(other, identity)).length;
  return records.find(
    (each) =>
      (sameIdentityCount === 0 || isSameDisk(each.identity, identity)) &&
      (sameIdentityCount === 1 || each.device === `/dev/${name}`),
  );
}

export async function pollSmartAndRecord(context: DiskHealthContext, disks: Disks): Promise<void> {
  const { host, state, signal } = context;
  const previous = readDiskHealthRecords(state, "smart");
  const records: SmartRecord[] = [];
  const events: DiskHealthEvent[] = [];
  const absent = new Set(previous);
  for (const [name, identity] of disks) {
    const found = await readSmartHealth(host, name);
    if (signal.aborted) return;
    const existing = findSmartRecord(previous, disks, name);
    if (existing !== undefined) absent.delete(existing);
    const disk = {
      device: `/dev/${name}`,
      ...(identity.serial === undefined ? {} : { serial: identity.serial }),
      identity,
    };
    const current: SmartAnswer =
      typeof found === "string"
        ? { ...disk, ...(existing?.last && { last: existing.last }), silence: found }
        : { ...disk, last: { ...found, at: new Date(host.clock.nowMs()).toISOString() } };
    const told = existing?.told ?? [];
    const newSigns = listWarningSigns(current).filter(([sign]) => !told.includes(sign));
    events.push(...newSigns.map(([, event]) => event));
    records.push({ ...current, identity, told: [...told, ...newSigns.map(([sign]) => sign)] });
  }
  // Keep the records of absent disks that had warnings, so a bad disk that drops off its bus and returns is not
  // reported again.
  writeDiskHealthRecords(context, "smart", [...records, ...[...absent].filter(({ told }) => told.length > 0)], events);
}

function listWarningSigns(disk: SmartAnswer): readonly (readonly [sign: string, event: DiskHealthEvent])[] {
  const { last, silence } = disk;
  if (last === undefined) return [];
  const subject = `disk ${formatSmartDiskName(disk)}`;
  if (last.health === "failing")
    return [
      [
        "failing",
        {
          kind: "disk-failing",
          severity: "error",
          message: `${subject} ${formatCauseAndFix(describePredictedDiskFailure(subject, last.reasons))}`,
        },
      ],
    ];
  if (silence === "no-answer") {
    // The sign is stored to avoid reporting a warning twice, so its text must not change.
    const sign = "it no longer answers when asked for its health";
    return [
      [sign, { kind: "disk-warning", severity: "warning", message: `${subject} no longer responds to SMART queries` }],
    ];
  }
  return last.reasons.map((reason) => [
    reason,
    { kind: "disk-warning", severity: "warning", message: `${subject}: ${reason}` },
  ]);
}
