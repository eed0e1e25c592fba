/**
 * Re-adds a mirror disk that was missing and has returned. Nothing else does this: mdadm leaves out-of-date members out
 * of the array, and the udev rules that would add them are not in the image.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { appError } from "../../lib/core/app-error.ts";
import type { BootloaderHost } from "../esp.ts";
import type { SystemMirror, MirrorArray, MirrorDisk } from "./model.ts";
import { MIRROR_DISK_COUNT } from "./model.ts";
import { partitionNumberForRole, hasRaidMemberRunAlone, findSystemArrayRole } from "./parse.ts";

export interface MirrorRejoinResult {
  /** The partitions that were added back to their arrays. */
  readonly added: readonly string[];
  readonly problems: readonly AppError[];
}

const timeoutMs = 60_000;

/** Removes members whose device is gone, and re-adds partitions whose superblock names the same array. */
export async function rejoinMirrorMembers(
  host: BootloaderHost,
  mirror: SystemMirror,
  installation: string,
): Promise<MirrorRejoinResult> {
  const added: string[] = [];
  const problems: AppError[] = [];
  for (const array of mirror.arrays) {
    if (array.members.some(({ state }) => state === "gone")) {
      // The array must be the first argument, or mdadm treats it as a member device.
      await host.exec({ argv: ["mdadm", array.path, "--fail", "detached", "--remove", "detached"], timeoutMs });
    }
    if (array.members.some(({ state }) => state === "joining")) await makeWritable(host, array);
    if (array.members.filter(({ state }) => state !== "gone").length >= MIRROR_DISK_COUNT) continue;
    for (const disk of mirror.disks.filter(({ missingRoles }) => missingRoles.includes(array.role))) {
      const path = disk.partitions.get(partitionNumberForRole(array.role));
      const outcome = path === undefined ? undefined : await readdMember(host, array, disk, path, installation);
      if (typeof outcome === "string") added.push(outcome);
      else if (outcome !== undefined) problems.push(outcome);
    }
  }
  return { added, problems };
}

/**
 * Takes an array out of auto-read-only mode. Root and boot slots are never written to, so their rebuild would otherwise
 * never start.
 */
async function makeWritable(host: BootloaderHost, { path, isAutoReadOnly }: MirrorArray): Promise<void> {
  if (isAutoReadOnly) await host.exec({ argv: ["mdadm", "--readwrite", path], timeoutMs });
}

async function readdMember(
  host: BootloaderHost,
  array: MirrorArray,
  disk: MirrorDisk,
  path: string,
  installation: string,
): Promise<string | AppError | undefined> {
  const exported = await host.exec({ argv: ["mdadm", "--examine", "--export", path], timeoutMs });
  const uuid = /^MD_UUID=(\S+)$/m.exec(exported.stdout)?.[1];
  // The disk is empty or belongs to another installation. Using it requires an operator to run `cctl disk replace`.
  if (exported.exitCode !== 0 || uuid === undefined || findSystemArrayRole(installation, uuid) !== array.role)
    return undefined;
  const examined = await host.exec({ argv: ["mdadm", "--examine", path], timeoutMs });
  if (examined.exitCode !== 0) return undefined;
  if (hasRaidMemberRunAlone(examined.stdout)) {
    return appError(
      "mirror-parted",
      `${path} on ${disk.path} was not re-added to the system mirror: it ran separately and its data has diverged`,
      {
        hint: "that disk is unchanged; to use it again, wipe it and add it as a replacement, which erases its version of the data",
      },
    );
  }
  await makeWritable(host, array);
  const readded = await host.exec({ argv: ["mdadm", array.path, "--re-add", path], timeoutMs });
  if (readded.exitCode === 0) return path;
  // The write-intent bitmap does not reach back far enough, so the member is stale and needs a full rebuild. mdadm does
  // not add a device as a new member while its old superblock is present.
  await host.exec({ argv: ["mdadm", "--zero-superblock", path], timeoutMs });
  const addedAsNew = await host.exec({ argv: ["mdadm", array.path, "--add", path], timeoutMs });
  if (addedAsNew.exitCode === 0) return path;
  return appError("mdadm", `failed to re-add ${path} to array ${array.path}`, {
    details: addedAsNew.stderr.trim().split("\n").slice(-3),
  });
}
