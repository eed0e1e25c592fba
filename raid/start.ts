/** Whether a RAID 5 or 6 that does not run can be started, from which members, and at what risk. Pure. */
import type { MemberView } from "./returned.ts";
import { parseMemberView } from "./returned.ts";

/** What `mdadm --examine` says of a member of a RAID 5 or 6. */
export interface ParitySuperblock extends MemberView {
  readonly uuid: string;
  readonly level: 5 | 6;
  /** Writes were under way, or parity was not complete, when the array last ran. */
  readonly isDirty: boolean;
  readonly hasParityLog: boolean;
  /** Its rebuild has not ended. */
  readonly isPartial: boolean;
  readonly isSpare: boolean;
}

export interface ExaminedMember extends ParitySuperblock {
  readonly device: string;
  /** The disk as a person knows it: `serial S6PNNJ0W`. */
  readonly label: string;
}

export interface StartPlan {
  /** `at-risk`: dirty and degraded, which md refuses. `impossible`: too few members are current. */
  readonly start: "safe" | "at-risk" | "impossible";
  readonly level: 5 | 6;
  readonly expected: number;
  /** Members that have all of their part, up to date; one per role. */
  readonly current: readonly ExaminedMember[];
  /** What mdadm is given: the current ones, those being rebuilt, and spares. */
  readonly used: readonly ExaminedMember[];
  /** Members that the array went on without. */
  readonly stale: readonly ExaminedMember[];
}

/** Undefined for other levels, and for a superblock whose checksum is wrong. */
export function parseParitySuperblock(stdout: string): ParitySuperblock | undefined {
  const view = parseMemberView(stdout);
  const uuid = /^\s*Array UUID : (\S+)$/m.exec(stdout)?.[1];
  const level = /^\s*Raid Level : raid([56])$/m.exec(stdout)?.[1];
  if (view === undefined || uuid === undefined || level === undefined) return undefined;
  if (!/^\s*Checksum : \w+ - correct$/m.test(stdout)) return undefined;
  return {
    ...view,
    uuid,
    level: level === "5" ? 5 : 6,
    isDirty: !/^\s*State : clean/m.test(stdout),
    hasParityLog: /^\s*PPL : /m.test(stdout),
    isPartial: /^\s*Recovery Offset : /m.test(stdout),
    isSpare: /^\s*Device Role : spare$/m.test(stdout),
  };
}

const counts = (viewer: MemberView, { role }: MemberView): boolean => role === undefined || viewer.slots[role] !== ".";
const isComplete = ({ role, isPartial }: ParitySuperblock): boolean => role !== undefined && !isPartial;

/**
 * Power can go between the superblock writes of one update, so md takes a member that is one event behind, unless that
 * event was its own failure (drivers/md/md.c, super_1_validate). Undefined when no member holds data.
 */
export function planStart(members: readonly ExaminedMember[]): StartPlan | undefined {
  const [newest] = members.filter(({ role }) => role !== undefined).toSorted((a, b) => b.events - a.events);
  if (newest === undefined) return undefined;
  const used = members.filter(
    (each) => each.isSpare || (each.events + 1 >= newest.events && counts(newest, each) && counts(each, newest)),
  );
  const current = [...new Map(used.filter(isComplete).map((each) => [each.role, each])).values()];
  const { level, hasParityLog } = newest;
  const expected = newest.slots.length;
  const lacking = expected - current.length;
  const isAtRisk = lacking > 0 && !hasParityLog && used.some(({ isDirty, isSpare }) => isDirty && !isSpare);
  const start = lacking > (level === 5 ? 1 : 2) ? "impossible" : isAtRisk ? "at-risk" : "safe";
  return { start, level, expected, current, used, stale: members.filter((each) => !used.includes(each)) };
}

const labels = (members: readonly ExaminedMember[]): string => members.map(({ label }) => label).join(", ");

/** What a person reads before confirming. `absent`: recorded disks on which no superblock of the array was read. */
export function explainStart(name: string, plan: StartPlan, absent: readonly string[]): readonly string[] {
  const { start, level, expected, current, stale } = plan;
  const fate = start === "impossible" ? "never used" : "left out, then overwritten by the rebuild";
  const members = [
    `array ${name} (RAID ${level}) has ${current.length} of ${expected} members up to date: ${labels(current)}`,
    ...(absent.length === 0 ? [] : [`missing or unreadable: ${absent.join(", ")}`]),
    ...(stale.length === 0 ? [] : [`out of date, ${fate}: ${labels(stale)}`]),
  ];
  if (start === "safe") return [...members, "starting it puts no data at risk"];
  if (start === "impossible")
    return [...members, "that is too few to start it: connect the missing disks, or restore from a backup"];
  return [
    ...members,
    "it was not shut down cleanly, and what it lacks is computed from parity that may be half written",
    "what may be lost: the last writes, and older data in the same stripes, even of files that nobody was writing; " +
      "such data reads back wrong without an error, so check it or restore it afterwards",
    ...(absent.length === 0 ? [] : ["if a missing disk worked until the array stopped, connect it first instead"]),
  ];
}

/** Differs when members, their history or the risk do: a confirmation holds for what was shown. */
export const confirmationOf = ({ start, used, stale }: StartPlan): string =>
  [start, ...[...used, ...stale].map(({ label, events }) => `${label}@${events}`).toSorted()].join(",");

/** What an array waits for, with the line to type. */
export function startAdvice(name: string, start: "safe" | "at-risk"): string {
  const how = `\`cctl array start NODE ${name}\`, or the key a of the console`;
  return start === "safe"
    ? `enough members are here to start it: ${how}`
    : `not shut down cleanly and degraded, so it waits for a confirmed start: ${how}, says what may be lost`;
}
