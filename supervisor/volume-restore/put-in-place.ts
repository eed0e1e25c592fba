/**
 * Puts restored data at its path, completely or not at all. The data is downloaded into a staging directory beside the
 * target, flushed, and renamed. The staging directory may hold:
 *
 * - `download`: an unfinished download, which is worthless.
 * - `new`: the complete data. While it exists, the restore has not taken effect.
 * - `old`: the data that is being replaced. It is deleted only when `new` is gone, and is otherwise moved back.
 *
 * A mount point cannot be renamed. It must be empty, holds its own staging directory, and is filled entry by entry. A
 * pod can write there too, so a restore trusts that staging directory only while a marker beside the mount point exists.
 */
import { basename, dirname } from "node:path";
import type { Document } from "../../config/document.ts";
import { findMissingMountPoint } from "../../config/storage/mount-points.ts";
import { listDirectoryUsers } from "../../k0s/pods/directory-users.ts";
import { type MountTableEntry, containsLocation, locatePath, readMountTable } from "../../k0s/pods/mounts.ts";
import { RESTORE_STAGING_NAME } from "../../k0s/volumes/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type RestoreTarget, isNamedDirectory } from "./select.ts";

const TOOL_TIMEOUT_MS = 60 * 60_000;

type Done = Promise<Result<void, AppError>>;

/** Downloads a snapshot into an empty directory, and returns the path in it that has the data. */
export type Download = (directory: string) => Promise<Result<string, AppError>>;

export const stagingBeside = (path: string): string => `${dirname(path)}/${RESTORE_STAGING_NAME}/${basename(path)}`;

const stagingInside = (path: string): string => `${path}/${RESTORE_STAGING_NAME}/${RESTORE_STAGING_NAME}`;
const fillMarker = (path: string): string => `${dirname(path)}/.corium-filling-${basename(path)}`;

async function isBeingFilled({ files }: Host, path: string): Promise<Result<boolean, AppError>> {
  const marker = await files.stat(fillMarker(path), { noFollow: true });
  return marker.ok ? ok(marker.value !== null) : marker;
}

async function runTool(host: Host, argv: readonly string[]): Done {
  const { exitCode, stderr } = await host.exec({ argv, timeoutMs: TOOL_TIMEOUT_MS });
  return exitCode === 0 ? ok(undefined) : fail("volumes", `${argv.join(" ")} failed: ${stderr.trim()}`);
}

export const flushFilesystem = (host: Host, path: string): Done => runTool(host, ["sync", "-f", path]);

/** Returns undefined if the directory does not exist. */
export async function listIfPresent(
  { files }: Host,
  path: string,
): Promise<Result<readonly string[] | undefined, AppError>> {
  const names = await files.list(path);
  return !names.ok && names.error.code === "ENOENT" ? ok(undefined) : names;
}

const isHalfSwapped = (names: readonly string[] = []): boolean => names.includes("old") && names.includes("new");

const isData = (name: string): boolean => name !== "lost+found" && name !== RESTORE_STAGING_NAME;

/** An interrupted replacement may have moved the data aside. */
export async function locateExistingData(host: Host, path: string): Promise<Result<string, AppError>> {
  const beside = await listIfPresent(host, stagingBeside(path));
  return beside.ok ? ok(isHalfSwapped(beside.value) ? `${stagingBeside(path)}/old` : path) : beside;
}

/** An empty volume counts as data, because only its application can have left it so. An empty directory does not. */
export async function hasExistingData(host: Host, target: RestoreTarget): Promise<Result<boolean, AppError>> {
  const directory = await locateExistingData(host, target.path);
  if (!directory.ok) return directory;
  const isFilling = await isBeingFilled(host, target.path);
  if (!isFilling.ok) return isFilling;
  const inside = isFilling.value ? await listIfPresent(host, stagingInside(target.path)) : ok(undefined);
  if (!inside.ok || inside.value?.includes("new") === true) return inside.ok ? ok(false) : inside;
  const names = await listIfPresent(host, directory.value);
  if (!names.ok) return names;
  const counts = (name: string): boolean => isData(name) || (name === RESTORE_STAGING_NAME && !isFilling.value);
  return ok(names.value !== undefined && (!isNamedDirectory(target) || names.value.some(counts)));
}

/** Fails unless the target's disk is mounted, nothing is mounted in it, and no pod uses it. */
export async function checkTargetWritable(
  host: Host,
  document: Document,
  target: RestoreTarget,
  isOverwrite: boolean,
): Promise<Result<{ readonly isMountPoint: boolean }, AppError>> {
  const { name, path } = target;
  const table = await readMountTable(host.files);
  if (!table.ok) return table;
  const points = table.value.map(({ point }) => point);
  const missing = findMissingMountPoint(document, path, table.value);
  if (missing !== undefined) {
    return fail("not-mounted", `${name} is on ${missing}, which is not mounted`, {
      hint: "connect or unlock its disk",
    });
  }
  const mounted = points.find((point) => isAtOrBelow(point, path));
  if (mounted !== undefined && isOverwrite) {
    return fail("volumes", `cannot replace ${name} in one step, because a filesystem is mounted at ${mounted}`, {
      hint: "empty the directory, for example from a pod, and restore it again",
    });
  }
  const unused = await checkUnused(host, target, path);
  return unused.ok ? ok({ isMountPoint: mounted === path }) : unused;
}

/** Returns the UIDs of the pods that have the directory mounted, which they also do between two containers. */
function listMountingPods(table: readonly MountTableEntry[], path: string): readonly string[] {
  const location = locatePath(table, path);
  return table
    .filter((mount) => containsLocation(location, mount))
    .flatMap(({ point }) => /\/kubelet\/pods\/([^/]+)\//.exec(point)?.[1] ?? []);
}

export async function checkUnused(host: Host, { name, path }: RestoreTarget, currentPath: string): Done {
  const [users, table] = await Promise.all([listDirectoryUsers(host, path), readMountTable(host.files)]);
  if (!users.ok) return users;
  if (!table.ok) return table;
  const containers = users.value.flatMap((user) => (user.mountsOnlyParent ? [] : `container ${user.name}`));
  const pods = listMountingPods(table.value, currentPath).map((uid) => `the pod with UID ${uid}`);
  if (containers.length + pods.length === 0) return ok(undefined);
  return fail("in-use", `${name} is in use by ${[...new Set(containers.length > 0 ? containers : pods)].join(", ")}`, {
    hint: isNamedDirectory({ name, path })
      ? "stop its pods, for example with `kubectl scale --replicas=0`, wait until they are gone, and try again"
      : "run `cctl volume restore` with --stop-pods, which stops its pods and starts them afterwards",
  });
}

/** Rolls back a replacement that has not taken effect, and deletes the staging directory. */
export async function cleanUpStaging(host: Host, path: string): Done {
  const staging = stagingBeside(path);
  const parent = await listIfPresent(host, dirname(staging));
  if (!parent.ok || parent.value === undefined) return parent.ok ? ok(undefined) : parent;
  const names = await listIfPresent(host, staging);
  if (!names.ok) return names;
  if (isHalfSwapped(names.value)) {
    const moved = await host.files.rename(`${staging}/old`, path);
    if (!moved.ok)
      return fail("volumes", `failed to move the data of ${path} back from ${staging}/old`, { cause: moved.error });
  }
  return removeStaging(host, staging);
}

async function removeStaging(host: Host, staging: string): Done {
  const removed = await runTool(host, ["rm", "-rf", "--one-file-system", staging]);
  return removed.ok ? runTool(host, ["rmdir", "--ignore-fail-on-non-empty", dirname(staging)]) : removed;
}

async function stage(host: Host, staging: string, download: Download): Done {
  const created = await host.files.mkdir(staging, { mode: 0o700 });
  const data = created.ok ? await download(`${staging}/download`) : created;
  if (!data.ok) return data;
  // A forged snapshot could lead out of the staging directory through a symlink.
  const [real, base] = await Promise.all([host.files.realpath(data.value), host.files.realpath(staging)]);
  if (!real.ok || !base.ok || real.value !== base.value + data.value.slice(staging.length))
    return fail("volumes", "the snapshot does not contain the directory that it names");
  const flushed = await flushFilesystem(host, staging);
  return flushed.ok ? host.files.rename(data.value, `${staging}/new`) : flushed;
}

/** Restores one directory. Unless `mayOverwrite` is set, it fails if the target has data by the time it is replaced. */
export async function putInPlace(
  host: Host,
  document: Document,
  target: RestoreTarget,
  { download, mayOverwrite }: { readonly download: Download; readonly mayOverwrite: boolean },
): Done {
  const checked = await checkTargetWritable(host, document, target, mayOverwrite);
  if (!checked.ok) return checked;
  if (checked.value.isMountPoint) return fillMountPoint(host, target, download);
  const cleaned = await cleanUpStaging(host, target.path);
  const staged = cleaned.ok ? await stage(host, stagingBeside(target.path), download) : cleaned;
  const swapped = staged.ok ? await swap(host, target, mayOverwrite) : staged;
  const cleanedAgain = await cleanUpStaging(host, target.path);
  return cleanedAgain.ok ? swapped : cleanedAgain;
}

async function checkStillFree(host: Host, target: RestoreTarget, mayOverwrite: boolean): Done {
  const hasData = mayOverwrite ? ok(false) : await hasExistingData(host, target);
  if (!hasData.ok) return hasData;
  return hasData.value ? existingDataFailure(target) : checkUnused(host, target, target.path);
}

export const existingDataFailure = ({ name }: RestoreTarget): Result<never, AppError> =>
  fail("volume-exists", `${name} has data, and replacing it was not confirmed`, {
    hint: `cctl volume restore NODE ${name}`,
  });

async function swap(host: Host, target: RestoreTarget, mayOverwrite: boolean): Done {
  const staging = stagingBeside(target.path);
  const free = await checkStillFree(host, target, mayOverwrite);
  if (!free.ok) return free;
  const aside = await host.files.rename(target.path, `${staging}/old`);
  if (!aside.ok && aside.error.code !== "ENOENT") return aside;
  // The kubelet cannot mount a missing volume, so no pod starts on the old data after this check.
  const unused = await checkUnused(host, target, `${staging}/old`);
  return unused.ok ? host.files.rename(`${staging}/new`, target.path) : unused;
}

/** A pod that has run since an interrupted restore could have put a link where the staging directory was. */
async function checkNoLinks({ files }: Host, target: RestoreTarget, staging: string): Done {
  for (const path of [dirname(staging), staging, `${staging}/new`]) {
    const stat = await files.stat(path, { noFollow: true });
    if (!stat.ok) return stat;
    if (stat.value !== null && stat.value.kind !== "directory") return existingDataFailure(target);
  }
  return ok(undefined);
}

async function fillMountPoint(host: Host, target: RestoreTarget, download: Download): Done {
  const staging = stagingInside(target.path);
  const free = await checkStillFree(host, target, false);
  const safe = free.ok ? await checkNoLinks(host, target, staging) : free;
  const marked = safe.ok ? await host.files.write(fillMarker(target.path), "", { mode: 0o600 }) : safe;
  if (!marked.ok) return marked;
  const finish = async (): Done => {
    const removed = await removeStaging(host, staging);
    return removed.ok ? host.files.remove(fillMarker(target.path)) : removed;
  };
  const found = await listIfPresent(host, staging);
  if (!found.ok) return found;
  if (found.value?.includes("new") !== true) {
    const downloadAndCheck: Download = async (directory) => {
      const data = await download(directory);
      const stillFree = data.ok ? await checkStillFree(host, target, false) : data;
      return stillFree.ok ? data : stillFree;
    };
    const cleaned = found.value === undefined ? ok(undefined) : await removeStaging(host, staging);
    const staged = cleaned.ok ? await stage(host, staging, downloadAndCheck) : cleaned;
    if (!staged.ok) {
      await finish();
      return staged;
    }
  }
  const [names, present] = await Promise.all([host.files.list(`${staging}/new`), host.files.list(target.path)]);
  if (!names.ok) return names;
  if (!present.ok) return present;
  // A pod may have written here since an interrupted restore.
  if (names.value.some((name) => isData(name) && present.value.includes(name))) return existingDataFailure(target);
  for (const name of names.value.filter(isData)) {
    const moved = await host.files.rename(`${staging}/new/${name}`, `${target.path}/${name}`);
    if (!moved.ok) return moved;
  }
  // Copying the emptied directory transfers its owner, mode and extended attributes.
  const copied = await runTool(host, ["cp", "-a", "-T", `${staging}/new`, target.path]);
  const flushed = copied.ok ? await flushFilesystem(host, target.path) : copied;
  return flushed.ok ? finish() : flushed;
}

export async function createEmptyVolume(host: Host, document: Document, target: RestoreTarget): Done {
  const checked = await checkTargetWritable(host, document, target, false);
  // The provisioner creates a volume with this mode too.
  return checked.ok ? host.files.mkdir(target.path, { mode: 0o777 }) : checked;
}
