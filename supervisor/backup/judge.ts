/** Whether a backup has room in a folder. */
import { formatSize } from "../../disks/describe.ts";
import type { MountedFilesystem } from "../../disks/mounts.ts";
import { K0S_DATA, STAGING_DIRECTORIES } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { RESTORE_UPLOADS, STATE_FOLDERS, UPGRADE_FOLDER } from "../../lib/core/paths.ts";
import { ok, type Result } from "../../lib/core/result.ts";

export interface FolderFacts {
  readonly folder: string;
  readonly stateDir: string;
  /** Where the document mounts something. */
  readonly declared: readonly string[];
  /** The filesystems that lie on disks. */
  readonly mounts: readonly MountedFilesystem[];
}

const GIB = 1024 ** 3;
const ELSEWHERE =
  "set backup.path (on a receiver backupStore.path) to a folder of a data disk, or to /var/corium/backups";

const isWithin = (path: string, folder: string): boolean => folder === "/" || `${path}/`.startsWith(`${folder}/`);

const holderOf = (folder: string, mounts: FolderFacts["mounts"]): MountedFilesystem | undefined =>
  mounts.filter(({ point }) => isWithin(folder, point)).toSorted((a, b) => b.point.length - a.point.length)[0];

/** The filesystem that holds it. What lies under an absent disk's mount point is neither read nor written. */
export function judgeFolder(facts: FolderFacts): Result<MountedFilesystem, AppError> {
  const { folder, stateDir, declared, mounts } = facts;
  if (mounts.length === 0) return fail("backup-folder", "what is mounted can't be read");
  const absent = declared.find((point) => isWithin(folder, point) && !mounts.some((mount) => mount.point === point));
  if (absent !== undefined) return fail("backup-folder", `its disk is not mounted at ${absent}`);
  // These are emptied by a boot, a restore or a reset, or packed into each backup.
  const taken = [
    ...STATE_FOLDERS.map((name) => `${stateDir}/${name}`),
    UPGRADE_FOLDER,
    RESTORE_UPLOADS,
    ...STAGING_DIRECTORIES,
    ...["etcd", "db", "pki", "manifests", "helmhome", "images"].map((name) => `${K0S_DATA}/${name}`),
  ].find((own) => isWithin(folder, own));
  if (taken !== undefined) return fail("backup-folder", `${taken} has another use`, { hint: ELSEWHERE });
  const holder = holderOf(folder, mounts);
  // The root is the image, and what is writable below it without a disk of its own is in memory.
  if (holder === undefined || holder.point === "/") {
    return fail("backup-folder", "it lies on no disk, and would be gone with the next boot", { hint: ELSEWHERE });
  }
  return ok(holder);
}

/**
 * Half of the state partition stays free, and of any other filesystem a tenth, up to 1 GiB. Another node must not be able to bring
 * k0s's filesystem below the 15 % at which a kubelet evicts pods, so it leaves a fifth of that.
 */
export function judgeRoom(
  facts: FolderFacts & { readonly isForOther: boolean },
  wantedBytes: number,
): Result<void, AppError> {
  const holder = judgeFolder(facts);
  if (!holder.ok) return holder;
  const { point, sizeBytes = 0, availableBytes = 0 } = holder.value;
  const isState = point === facts.stateDir;
  const isBesidePods = facts.isForOther && holder.value === holderOf(K0S_DATA, facts.mounts);
  const reserve = Math.floor(isState ? sizeBytes / 2 : isBesidePods ? sizeBytes / 5 : Math.min(sizeBytes / 10, GIB));
  if (availableBytes - wantedBytes >= reserve) return ok(undefined);
  const [wanted, free, kept] = [wantedBytes, availableBytes, reserve].map(formatSize);
  return fail("backup-room", `${wanted} do not fit: ${point} has ${free} free, and ${kept} must stay so`, {
    hint: isState ? ELSEWHERE : "make room there",
  });
}

/**
 * Staging holds a copy of the datastore and its archive, and later the archive and the encrypted backup. The archive may be as
 * large as the datastore. The running datastore shares that filesystem, so staging must never fill it.
 */
export function judgeStaging(
  directory: string,
  datastoreBytes: number,
  filesystem: { readonly sizeBytes: number; readonly freeBytes: number },
): Result<void, AppError> {
  const reserve = Math.floor(Math.min(filesystem.sizeBytes / 10, GIB));
  if (filesystem.freeBytes - 2 * datastoreBytes >= reserve) return ok(undefined);
  const [wanted, free, kept] = [2 * datastoreBytes, filesystem.freeBytes, reserve].map(formatSize);
  return fail(
    "backup-room",
    `making the backup takes up to ${wanted} in ${directory}, where ${free} are free and ${kept} must stay free`,
    {
      hint: "free some space on that filesystem",
    },
  );
}
