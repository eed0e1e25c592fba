/** Decides whether a disk that has reappeared may rejoin its array. The code is pure. */

/** The state of the array as recorded in one member's superblock (`mdadm --examine`). */
export interface MemberSuperblockState {
  readonly events: number;
  /** The slot states that this member last saw, such as `AA.`: `A` is active, `R` is replacing and `.` is missing. */
  readonly slots: string;
  readonly role?: number;
}

export type RaidRejoinVerdict = "ours" | "diverged";

export function parseMemberSuperblockState(stdout: string): MemberSuperblockState | undefined {
  const events = /^\s*Events : (\d+)$/m.exec(stdout)?.[1];
  const slots = /^\s*Array State : ([A-Z.]+) /m.exec(stdout)?.[1];
  if (events === undefined || slots === undefined) return undefined;
  const role = /^\s*Device Role : Active device (\d+)$/m.exec(stdout)?.[1];
  return { events: Number(events), slots, ...(role === undefined ? {} : { role: Number(role) }) };
}

/** Parses the event count from `mdadm --detail`, which is how often the running array's state has changed. */
export function parseArrayEventCount(stdout: string): number | undefined {
  const events = /^\s*Events : (\d+)$/m.exec(stdout)?.[1];
  return events === undefined ? undefined : Number(events);
}

/**
 * Determines whether a returned member has diverged from the running array. With a bitmap, the kernel accepts a member
 * as in sync based only on its event count being no lower than the array's (drivers/md/md.c, super_1_validate). A
 * member that ran on its own would then be merged with later writes here, mixing two histories in one filesystem. There
 * are two signs of divergence: the member has more events than the array, or it lists none of the currently active
 * members as active.
 */
export function checkRaidMemberCanRejoin(
  member: MemberSuperblockState,
  running: { readonly events: number; readonly activeRoles: readonly number[] },
): RaidRejoinVerdict {
  if (member.events > running.events) return "diverged";
  if (member.role === undefined) return "ours";
  // Ignore the member's own slot: a spare may have taken it, and that spare may only know the other half's history.
  const sharesHistory = running.activeRoles.some(
    (role) => role !== member.role && /[AR]/.test(member.slots[role] ?? ""),
  );
  return sharesHistory ? "ours" : "diverged";
}
