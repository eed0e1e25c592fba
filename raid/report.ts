import type { DiskIdentity } from "../lib/core/disk.ts";
import { isSameDisk } from "../lib/core/disk.ts";
import type { MdadmArrayDetail, MdstatArray } from "./model.ts";

/** One entry of `NodeAnswer.storage.arrays[]`. */
export interface RaidArrayStatus {
  readonly name: string;
  readonly level: string;
  /** `healthy`, `degraded`, `rebuilding`, `resyncing`, `checking`, `reshaping`, `failed`, `inactive`, `missing`. */
  readonly state: string;
  readonly active: number;
  readonly expected: number;
  readonly progressPercent?: number;
  /** Active members come first, in role order, followed by spares, failed members and missing recorded disks. */
  readonly members: readonly ArrayMember[];
}

/**
 * Formats a count such as `1 of 2 members`. `expected` is 0 if a stopped array does not report how many members it
 * should have.
 */
export const formatRaidMemberCount = ({ active, expected }: Pick<RaidArrayStatus, "active" | "expected">): string =>
  expected === 0 ? "no active members" : `${active} of ${expected} members`;

export interface ArrayMember {
  /** The device path, such as `/dev/vdb`. A detached member keeps its last path, and a missing member has none. */
  readonly device?: string;
  readonly serial?: string;
  readonly role?: number;
  readonly state: MemberState;
}

/**
 * The state of an array member. `detached` means that the disk was pulled but the array has not noticed yet. `missing`
 * means that a recorded disk is not in the array.
 */
export type MemberState = "active" | "rebuilding" | "spare" | "failed" | "detached" | "missing";

export interface RunningArray {
  readonly mdstat: MdstatArray;
  readonly detail: MdadmArrayDetail;
  /** The content of `/sys/block/mdN/md/array_state`. It is `broken` once the last member is gone. */
  readonly arrayState?: string;
  /**
   * The kernel names of members whose device has disappeared. An idle array does not notice a pulled disk by itself.
   */
  readonly detached: readonly string[];
  /**
   * The values in `/sys/block/mdN/md/dev-NAME`, by kernel name. `state` is a comma-separated list, and `slot` is a
   * number or `none`.
   */
  readonly slots?: ReadonlyMap<string, { readonly state: string; readonly slot: string }>;
}

export interface ExpectedArray {
  readonly name: string;
  readonly uuid: string;
  readonly level?: string;
  readonly memberCount?: number;
  /** The recorded members and spares. */
  readonly disks?: readonly DiskIdentity[];
}

/** Maps each kernel name to the identity of the disk that currently has it. */
export type DiskIdentitiesByKernelName = ReadonlyMap<string, DiskIdentity>;

const noIdentities: DiskIdentitiesByKernelName = new Map();

/**
 * Reports the node's own arrays first, in the given order and even if they are missing, followed by any other running
 * arrays.
 */
export function buildArrayReports(
  wanted: readonly ExpectedArray[],
  running: readonly RunningArray[],
  identities: DiskIdentitiesByKernelName = noIdentities,
): readonly RaidArrayStatus[] {
  const ours = wanted.map((array): RaidArrayStatus => {
    const found = running.find((each) => each.detail.uuid === array.uuid);
    if (found !== undefined) return buildArrayReport(found, array.name, identities, array.disks);
    return {
      name: array.name,
      level: array.level ?? "",
      state: "missing",
      active: 0,
      expected: array.memberCount ?? 0,
      members: listMissingMembers(array.disks, []),
    };
  });
  const others = running.filter((each) => !wanted.some((array) => array.uuid === each.detail.uuid));
  return [...ours, ...others.map((each) => buildArrayReport(each, each.detail.name ?? each.mdstat.device, identities))];
}

function buildArrayReport(
  running: RunningArray,
  name: string,
  identities: DiskIdentitiesByKernelName,
  recorded?: readonly DiskIdentity[],
): RaidArrayStatus {
  const { mdstat, detail, arrayState, detached } = running;
  const working = mdstat.members.filter(
    (member) => !member.isFailed && !member.isSpare && !detached.includes(member.device),
  ).length;
  const expected = detail.expected ?? mdstat.expected ?? mdstat.members.length;
  // mdstat lists a rebuilding member but does not count it in `[2/1]`, and still counts a detached one, so take the
  // lower number.
  const active = Math.min(working, mdstat.active ?? working);
  const state = getArrayState(mdstat, arrayState, active, expected);
  return {
    name,
    level: mdstat.level ?? detail.level ?? "",
    state,
    active,
    expected,
    ...(mdstat.progressPercent === undefined ? {} : { progressPercent: mdstat.progressPercent }),
    members: listMembers(running, identities, recorded),
  };
}

/** Returns true if the array is started and has not failed. */
export const isArrayWorking = ({ mdstat, arrayState }: Pick<RunningArray, "mdstat" | "arrayState">): boolean =>
  mdstat.isActive && !mdstat.isBroken && arrayState !== "broken";

const memberStateOrder: readonly MemberState[] = ["active", "rebuilding", "spare", "failed", "detached", "missing"];

function listMembers(
  running: RunningArray,
  identities: DiskIdentitiesByKernelName,
  recorded: readonly DiskIdentity[] | undefined,
): readonly ArrayMember[] {
  const listed = running.mdstat.members.map((member): ArrayMember => {
    const state = memberState(running, member);
    const slot = Number(running.slots?.get(member.device)?.slot);
    const role = running.detail.members.find(({ path }) => path === `/dev/${member.device}`)?.role;
    // The kernel name of a detached disk may already belong to another disk.
    const serial = state === "detached" ? undefined : identities.get(member.device)?.serial;
    const roleNumber = Number.isInteger(slot) ? slot : typeof role === "number" ? role : undefined;
    return {
      device: `/dev/${member.device}`,
      ...(serial === undefined ? {} : { serial }),
      ...(roleNumber === undefined || state === "spare" ? {} : { role: roleNumber }),
      state,
    };
  });
  const present = running.mdstat.members
    .filter((member) => !running.detached.includes(member.device))
    .flatMap((member) => identities.get(member.device) ?? []);
  const rank = (member: ArrayMember): number => memberStateOrder.indexOf(member.state) * 1000 + (member.role ?? 999);
  // Without disk identities, there is no way to tell which disks are missing.
  const missing = identities.size === 0 ? [] : listMissingMembers(recorded, present);
  return [
    ...listed.toSorted((a, b) => rank(a) - rank(b) || ((a.device ?? "") < (b.device ?? "") ? -1 : 1)),
    ...missing,
  ];
}

function listMissingMembers(
  recorded: readonly DiskIdentity[] | undefined,
  present: readonly DiskIdentity[],
): readonly ArrayMember[] {
  return (recorded ?? [])
    .filter((one) => !present.some((other) => isSameDisk(one, other)))
    .map(({ serial }) => ({ ...(serial === undefined ? {} : { serial }), state: "missing" as const }));
}

function memberState(running: RunningArray, member: RunningArray["mdstat"]["members"][number]): MemberState {
  if (running.detached.includes(member.device)) return "detached";
  const sysfsState = running.slots?.get(member.device);
  const flags = sysfsState?.state.split(",") ?? [];
  if (member.isFailed || flags.includes("faulty")) return "failed";
  if (member.isSpare || sysfsState?.slot === "none") return "spare";
  // A rebuilding member already has its slot but is not in sync yet.
  return sysfsState === undefined || flags.includes("in_sync") ? "active" : "rebuilding";
}

function getArrayState(mdstat: MdstatArray, arrayState: string | undefined, active: number, expected: number): string {
  if (mdstat.isBroken || arrayState === "broken" || active === 0) return mdstat.isActive ? "failed" : "inactive";
  if (!mdstat.isActive) return "inactive";
  if (active < expected && mdstat.level === "raid0") return "failed";
  switch (mdstat.action) {
    case "recovery":
      return "rebuilding";
    case "resync":
      return "resyncing";
    case "reshape":
      return "reshaping";
    case "check":
      return active < expected ? "degraded" : "checking";
    default:
      return active < expected ? "degraded" : "healthy";
  }
}
