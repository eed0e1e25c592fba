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

/**
 * RAID 5 gets no partial parity log, because md then ignores flushes. Without `--force`, mdadm creates it degraded, and
 * it would not start after a power loss during the initial build. RAID 0 cannot have a bitmap.
 */
function consistencyArgv(level: number): string[] {
  if (level === 0) return [];
  return level === 5 ? ["--bitmap=internal", "--force"] : ["--bitmap=internal"];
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
    ...consistencyArgv(step.level),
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
