/** Reads the SMART health of every disk, and tells each bad sign of a disk once. */
import type { SmartAnswer } from "../../api/care.ts";
import { readSmart } from "../../disks/smart/read.ts";
import { type DiskIdentity, sameDisk } from "../../lib/core/disk.ts";
import { type Care, type CareEvent, readRecords, type SmartRecord, writeRecords } from "./records.ts";

type Disks = ReadonlyMap<string, DiskIdentity>;

export const diskName = ({ serial, device }: SmartAnswer): string =>
  serial === undefined ? device : `serial ${serial} (${device})`;

export const tellEnd = (reasons: readonly string[]): string =>
  `announces its end: ${reasons.join(", ")}; save its data and replace it (in an array: \`cctl disk replace\`)`;

/** By identity. The kernel's name counts only for disks that have none, or share one as those in some USB cases do. */
export function recordOf(records: readonly SmartRecord[], disks: Disks, name: string): SmartRecord | undefined {
  const identity = disks.get(name);
  if (identity === undefined) return undefined;
  const alike = [...disks.values()].filter((other) => sameDisk(other, identity)).length;
  return records.find(
    (each) => (alike === 0 || sameDisk(each.identity, identity)) && (alike === 1 || each.device === `/dev/${name}`),
  );
}

export async function tendSmart(care: Care, disks: Disks): Promise<void> {
  const { host, state, signal } = care;
  const before = readRecords(state, "smart");
  const records: SmartRecord[] = [];
  const events: CareEvent[] = [];
  const absent = new Set(before);
  for (const [name, identity] of disks) {
    const found = await readSmart(host, name);
    if (signal.aborted) return;
    const known = recordOf(before, disks, name);
    if (known !== undefined) absent.delete(known);
    const disk = {
      device: `/dev/${name}`,
      ...(identity.serial === undefined ? {} : { serial: identity.serial }),
      identity,
    };
    const now: SmartAnswer =
      typeof found === "string"
        ? { ...disk, ...(known?.last && { last: known.last }), silence: found }
        : { ...disk, last: { ...found, at: new Date(host.clock.nowMs()).toISOString() } };
    const told = known?.told ?? [];
    const news = signsOf(now).filter(([sign]) => !told.includes(sign));
    events.push(...news.map(([, event]) => event));
    records.push({ ...now, identity, told: [...told, ...news.map(([sign]) => sign)] });
  }
  // A bad disk that drops off its bus and comes back is no news.
  writeRecords(care, "smart", [...records, ...[...absent].filter(({ told }) => told.length > 0)], events);
}

function signsOf(disk: SmartAnswer): readonly (readonly [sign: string, event: CareEvent])[] {
  const { last, silence } = disk;
  if (last === undefined) return [];
  const who = `disk ${diskName(disk)}`;
  if (last.health === "failing")
    return [["failing", { kind: "disk-failing", severity: "error", message: `${who} ${tellEnd(last.reasons)}` }]];
  const reasons = silence === "no-answer" ? ["it no longer answers when asked for its health"] : last.reasons;
  return reasons.map((reason) => [reason, { kind: "disk-warning", severity: "warning", message: `${who}: ${reason}` }]);
}
