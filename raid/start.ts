/**
 * Determines whether a stopped RAID 5 or 6 array can be started, from which members, and at what risk. The code is
 * pure.
 */
import type { MemberSuperblockState } from "./rejoin.ts";
import { parseMemberSuperblockState } from "./rejoin.ts";

/** The superblock of a RAID 5 or 6 member, as reported by `mdadm --examine`. */
export interface ParitySuperblock extends MemberSuperblockState {
  readonly uuid: string;
  readonly level: 5 | 6;
  /** True if writes were in flight or parity was incomplete when the array last ran. */
  readonly isDirty: boolean;
  readonly hasParityLog: boolean;
  /** True if the member's rebuild has not finished. */
  readonly isPartial: boolean;
  readonly isSpare: boolean;
}

export interface ExaminedRaidMember extends ParitySuperblock {
  readonly device: string;
  /** The name shown to the operator, for example `serial S6PNNJ0W`. */
  readonly label: string;
}

export interface ArrayStartPlan {
  /**
   * `at-risk` means that the array is dirty and degraded, so md refuses to start it. `impossible` means that too few
   * members are up to date.
   */
  readonly start: "safe" | "at-risk" | "impossible";
  readonly level: 5 | 6;
  readonly expected: number;
  /** The members that are fully built and up to date, one per role. */
  readonly current: readonly ExaminedRaidMember[];
  /** The members passed to mdadm: the current ones, those being rebuilt, and spares. */
  readonly used: readonly ExaminedRaidMember[];
  /** The members that are out of date because the array kept running without them. */
  readonly stale: readonly ExaminedRaidMember[];
}

/**
 * Parses `mdadm --examine`. Returns undefined for levels other than RAID 5 and 6, and for a superblock with a bad
 * checksum.
 */
export function parseParitySuperblock(stdout: string): ParitySuperblock | undefined {
  const view = parseMemberSuperblockState(stdout);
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

const listsAsPresent = (viewer: MemberSuperblockState, { role }: MemberSuperblockState): boolean =>
  role === undefined || viewer.slots[role] !== ".";
const isComplete = ({ role, isPartial }: ParitySuperblock): boolean => role !== undefined && !isPartial;

/**
 * Plans how to start an array from the examined members, or returns undefined if none holds data. Power can fail
 * between the superblock writes of one update, so md accepts a member that is one event behind, unless that event was
 * its own failure (drivers/md/md.c, super_1_validate).
 */
export function planArrayStart(members: readonly ExaminedRaidMember[]): ArrayStartPlan | undefined {
  const [newest] = members.filter(({ role }) => role !== undefined).toSorted((a, b) => b.events - a.events);
  if (newest === undefined) return undefined;
  const used = members.filter(
    (each) =>
      each.isSpare ||
      (each.events + 1 >= newest.events && listsAsPresent(newest, each) && listsAsPresent(each, newest)),
  );
  const current = [...new Map(used.filter(isComplete).map((each) => [each.role, each])).values()];
  const { level, hasParityLog } = newest;
  const expected = newest.slots.length;
  const missingCount = expected - current.length;
  const isAtRisk = missingCount > 0 && !hasParityLog && used.some(({ isDirty, isSpare }) => isDirty && !isSpare);
  const start = missingCount > (level === 5 ? 1 : 2) ? "impossible" : isAtRisk ? "at-risk" : "safe";
  return { start, level, expected, current, used, stale: members.filter((each) => !used.includes(each)) };
}

const formatLabels = (members: readonly ExaminedRaidMember[]): string => members.map(({ label }) => label).join(", ");

/**
 * Returns the explanation that an operator reads before confirming a start. `absent` lists the recorded disks on which
 * no superblock of the array could be read.
 */
export function formatRaidStartPrompt(
  name: string,
  plan: ArrayStartPlan,
  absent: readonly string[],
): readonly string[] {
  const { start, level, expected, current, stale } = plan;
  const fate = start === "impossible" ? "will not be used" : "will be left out and then overwritten by the rebuild";
  const members = [
    `array ${name} (RAID ${level}) has ${current.length} of ${expected} members up to date: ${formatLabels(current)}`,
    ...(absent.length === 0 ? [] : [`missing or unreadable: ${absent.join(", ")}`]),
    ...(stale.length === 0 ? [] : [`out of date, ${fate}: ${formatLabels(stale)}`]),
  ];
  if (start === "safe") return [...members, "starting the array puts no data at risk"];
  if (start === "impossible")
    return [
      ...members,
      "too few members are up to date to start the array: connect the missing disks, or restore from a backup",
    ];
  return [
    ...members,
    "the array was not shut down cleanly, so the missing members' data is computed from parity that may be partly written",
    "what may be lost: the most recent writes, and older data in the same stripes, even in files that were not being written; " +
      "corrupted data is returned without any read error, so verify the data or restore it afterwards",
    ...(absent.length === 0
      ? []
      : ["if a missing disk was working until the array stopped, reconnect it instead of starting without it"]),
  ];
}

/**
 * Builds a token that changes whenever the members, their event counts or the risk change, so that a confirmation
 * applies only to what was shown.
 */
export const buildArrayStartConfirmToken = ({ start, used, stale }: ArrayStartPlan): string =>
  [start, ...[...used, ...stale].map(({ label, events }) => `${label}@${events}`).toSorted()].join(",");

/** Explains why an array is waiting to be started, and gives the command that starts it. */
export function formatArrayStartHint(name: string, start: "safe" | "at-risk"): string {
  const how = `run \`cctl array start NODE ${name}\` or press a on the console`;
  return start === "safe"
    ? `enough members are present to start the array: ${how}`
    : `degraded and not shut down cleanly, so starting it needs confirmation: ${how} to see what may be lost`;
}
