import type { RaidCreateStep } from "./model.ts";

/**
 * Converts a dashed UUID (v4, or as blkid prints it) to mdadm's format: four groups of eight hex digits, separated by
 * colons.
 */
export function toMdadmUuid(uuid: string): string {
  const digits = uuid.replace(/[^0-9a-fA-F]/g, "").toLowerCase();
  return (digits.match(/.{8}/g) ?? []).join(":");
}

/** Returns the stable device path of an array. `/dev/mdNNN` and `/dev/md/NAME` depend on the order of assembly. */
export const arrayDevicePath = (uuid: string): string => `/dev/disk/by-id/md-uuid-${uuid}`;

export const mdadmConfigPath = "/etc/mdadm/mdadm.conf";

/** The kernel supports a partial parity log only for RAID 5 with at most 64 members (raid5-ppl.c, ppl_init_log). */
export const supportsParityLog = (level: number, memberCount: number): boolean => level === 5 && memberCount <= 64;

/**
 * With a parity log, md can start an array that is both dirty and degraded. The log cannot be combined with a bitmap,
 * and RAID 0 supports neither.
 */
function consistencyArgv(level: number, memberCount: number): string[] {
  if (supportsParityLog(level, memberCount)) return ["--bitmap=none", "--consistency-policy=ppl"];
  return level === 0 ? [] : ["--bitmap=internal"];
}

/**
 * Builds the `mdadm --create` command. `--homehost=any` ties the array to no hostname, so a renamed node still owns it.
 * `--run` suppresses mdadm's prompts, and the bitmap is explicit because mdadm 4.4 prompts for it otherwise.
 * Never add `--assume-clean`. Wiped members are not zeroed, so they differ wherever nothing has been written yet. Every
 * scrub would report that, and RAID 5 and 6 would rebuild garbage from parity.
 */
export function mdadmCreateArgv(
  step: Pick<RaidCreateStep, "name" | "level" | "uuid" | "members" | "spares">,
): string[] {
  return [
    "mdadm",
    "--create",
    `/dev/md/${step.name}`,
    "--metadata=1.2",
    "--homehost=any",
    `--name=${step.name}`,
    `--uuid=${step.uuid}`,
    `--level=${step.level}`,
    `--raid-devices=${step.members.length}`,
    ...consistencyArgv(step.level, step.members.length),
    ...(step.spares.length === 0 ? [] : [`--spare-devices=${step.spares.length}`]),
    "--run",
    ...step.members.map((member) => member.path),
    ...step.spares.map((member) => member.path),
  ];
}

/**
 * Builds the command that assembles an array by UUID from the given members only. The image's mdadm.conf sets `AUTO
 * -all`, so no other array is assembled.
 */
export function mdadmAssembleArgv(name: string, uuid: string, members: readonly string[]): string[] {
  return [
    "mdadm",
    "--assemble",
    `/dev/md/${name}`,
    `--uuid=${uuid}`,
    `--config=${mdadmConfigPath}`,
    "--run",
    ...members,
  ];
}
