/** Checks whether a directory is a safe location for backups and has enough free space. */
import { formatSize } from "../../lib/core/size.ts";
import type { MountedFilesystem } from "../../disks/mounts.ts";
import { K0S_DATA_DIR, K0S_STAGING_DIRECTORIES } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import {
  isAtOrBelow,
  RESTORE_UPLOAD_DIRECTORY,
  RESERVED_STATE_DIRECTORIES,
  UPGRADE_BUNDLE_DIRECTORY,
} from "../../lib/core/paths.ts";
import { ok, type Result } from "../../lib/core/result.ts";

export interface BackupDirectoryFacts {
  readonly directory: string;
  readonly stateDir: string;
  /** The mount points that the document declares. */
  readonly declared: readonly string[];
  /** The mounted filesystems that are backed by disks. */
  readonly mounts: readonly MountedFilesystem[];
}

const GIB = 1024 ** 3;
const CHOOSE_OTHER_PATH_HINT =
  "set backup.path (backupStore.path on a receiver) to a directory on a data disk, or to /var/corium/backups";

const findContainingMount = (
  directory: string,
  mounts: BackupDirectoryFacts["mounts"],
): MountedFilesystem | undefined =>
  mounts.filter(({ point }) => isAtOrBelow(directory, point)).toSorted((a, b) => b.point.length - a.point.length)[0];

/**
 * Checks that the directory is on a mounted disk and has no other use, and returns its filesystem. A directory under
 * the mount point of a missing disk is refused for both reading and writing.
 */
export function checkBackupDirectory(facts: BackupDirectoryFacts): Result<MountedFilesystem, AppError> {
  const { directory, stateDir, declared, mounts } = facts;
  if (mounts.length === 0) return fail("backup-folder", "failed to list the mounted filesystems");
  const absent = declared.find(
    (point) => isAtOrBelow(directory, point) && !mounts.some((mount) => mount.point === point),
  );
  if (absent !== undefined) return fail("backup-folder", `the backup directory's disk is not mounted at ${absent}`);
  // These directories are emptied by a boot, a restore or a reset, or are included in every backup.
  const reservedDirectory = [
    ...RESERVED_STATE_DIRECTORIES.map((name) => `${stateDir}/${name}`),
    UPGRADE_BUNDLE_DIRECTORY,
    RESTORE_UPLOAD_DIRECTORY,
    ...K0S_STAGING_DIRECTORIES,
    ...["etcd", "db", "pki", "manifests", "helmhome", "images"].map((name) => `${K0S_DATA_DIR}/${name}`),
  ].find((own) => isAtOrBelow(directory, own));
  if (reservedDirectory !== undefined)
    return fail("backup-folder", `${reservedDirectory} is reserved and cannot hold backups`, {
      hint: CHOOSE_OTHER_PATH_HINT,
    });
  const containingMount = findContainingMount(directory, mounts);
  // The root filesystem is the OS image, and any writable path under it that has no disk of its own is in memory.
  if (containingMount === undefined || containingMount.point === "/") {
    return fail("backup-folder", "the backup directory is not on a disk, so backups would be lost at the next boot", {
      hint: CHOOSE_OTHER_PATH_HINT,
    });
  }
  return ok(containingMount);
}

interface HeldSpace {
  /** The size of the datastore's reserve on this filesystem, which counts as part of the margin. */
  readonly heldBytes?: number;
}

export const computeMarginBytes = (sizeBytes: number, { heldBytes = 0 }: HeldSpace): number =>
  Math.max(0, Math.floor(Math.min(sizeBytes / 10, GIB)) - heldBytes);

/**
 * Checks that a backup leaves enough space free: half of the state partition, or a tenth (at most 1 GiB) of any other
 * filesystem. A backup from another node must leave a fifth of k0s's filesystem free, so that it cannot push free space
 * below the 15% at which the kubelet evicts pods.
 */
export function checkBackupFreeSpace(
  facts: BackupDirectoryFacts & HeldSpace & { readonly isForOtherNode: boolean },
  requiredBytes: number,
): Result<void, AppError> {
  const containingMount = checkBackupDirectory(facts);
  if (!containingMount.ok) return containingMount;
  const { point, source, sizeBytes = 0, availableBytes = 0 } = containingMount.value;
  // findmnt adds the directory in brackets if only that is mounted, as on a container node, which shares its host's disk.
  const isState = point === facts.stateDir && !source.endsWith("]");
  const sharesK0sFilesystem =
    facts.isForOtherNode && containingMount.value === findContainingMount(K0S_DATA_DIR, facts.mounts);
  const reserve = Math.floor(
    isState ? sizeBytes / 2 : sharesK0sFilesystem ? sizeBytes / 5 : computeMarginBytes(sizeBytes, facts),
  );
  if (availableBytes - requiredBytes >= reserve) return ok(undefined);
  const [required, free, reserved] = [requiredBytes, availableBytes, reserve].map(formatSize);
  return fail(
    "backup-room",
    `not enough space for the backup: ${required} needed, ${point} has ${free} free, and ${reserved} must stay free`,
    {
      hint: isState ? CHOOSE_OTHER_PATH_HINT : "free some space on that filesystem",
    },
  );
}

/**
 * Checks that the staging directory has room for twice the datastore. Staging first holds a copy of the datastore and
 * its archive, then the archive and the encrypted backup, and the archive may be as large as the datastore. The running
 * datastore shares this filesystem, so staging must never fill it.
 */
export function checkBackupStagingSpace(
  directory: string,
  datastoreBytes: number,
  filesystem: HeldSpace & { readonly sizeBytes: number; readonly freeBytes: number },
): Result<void, AppError> {
  const reserve = computeMarginBytes(filesystem.sizeBytes, filesystem);
  if (filesystem.freeBytes - 2 * datastoreBytes >= reserve) return ok(undefined);
  const [required, free, reserved] = [2 * datastoreBytes, filesystem.freeBytes, reserve].map(formatSize);
  return fail(
    "backup-room",
    `not enough space to create the backup: up to ${required} needed in ${directory}, which has ${free} free, and ${reserved} must stay free`,
    {
      hint: "free some space on that filesystem",
    },
  );
}
