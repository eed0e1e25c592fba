/** Frees disk space on request. Nothing here writes to the disk that it frees, and an interrupted run can be repeated. */
import { formatDeletedVolume } from "../../api/messages/deleted-volumes.ts";
import type { FreedSpaceAnswer } from "../../api/space.ts";
import type { Document } from "../../config/document.ts";
import { listUnusedImages, removeImage } from "../../k0s/pods/images.ts";
import { DELETED_VOLUMES_NAME } from "../../k0s/volumes/model.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { GrpcClient, Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import {
  type DeletedDirectory,
  eraseDeletedDirectory,
  holdsVolume,
  listDeletedIn,
  measureDeletedData,
  toDeletedVolume,
} from "../volumes/deleted.ts";
import { OLD_LOGS, deleteDataArgv, oldLogsArgv } from "./argv.ts";
import { checkDataDirectoriesSurvive, checkHoldsNoClaims } from "./delete-guard.ts";
import type { SpaceSnapshot } from "./filesystems.ts";
import { readDataLayout } from "./layout.ts";
import { DELETED_DATA_NOTE, RESERVE_PATH, classifyPath, isBelow, isInEmptyDir } from "./model.ts";
import { hasFindSucceeded, parseAmountsByPath } from "./parse.ts";
import { WALK_TIMEOUT_MS, checkDataPath, describeToolFailure, measurePaths } from "./usage.ts";

export type Removal = Omit<FreedSpaceAnswer, "filesystems">;

const removedOne = (name: string, sizeBytes: number): Removal => ({ removed: [{ name, sizeBytes }], problems: [] });
const failedWith = (problem: string): Removal => ({ removed: [], problems: [problem] });

export const joinRemovals = (all: readonly Removal[]): Removal => ({
  removed: all.flatMap(({ removed }) => removed),
  problems: all.flatMap(({ problems }) => problems),
});

async function removeOldLogs(host: Host, isDryRun: boolean): Promise<readonly Removal[]> {
  const removals: Removal[] = [];
  for (const logs of OLD_LOGS) {
    const directory = await host.files.stat(logs.directory);
    if (directory.ok && directory.value === null) continue;
    const result = await host.exec({ argv: oldLogsArgv(logs, isDryRun), timeoutMs: WALK_TIMEOUT_MS });
    const sizesKiB = [...parseAmountsByPath(result.stdout).values()];
    if (!hasFindSucceeded(result))
      removals.push(failedWith(`failed to remove ${logs.name}: ${describeToolFailure(result)}`));
    else if (sizesKiB.length > 0) removals.push(removedOne(logs.name, 1024 * sizesKiB.reduce((a, b) => a + b)));
  }
  return removals;
}

async function removeUnusedImages(containerd: GrpcClient, isDryRun: boolean): Promise<readonly Removal[]> {
  const images = await listUnusedImages(containerd);
  if (!images.ok)
    return [failedWith(`failed to list the unused images (${images.error.message}); try again once k0s is running`)];
  const removals: Removal[] = [];
  for (const { id, name, sizeBytes } of images.value) {
    const removed = isDryRun ? ok(undefined) : await removeImage(containerd, id);
    removals.push(
      removed.ok
        ? removedOne(`unused image ${name}`, sizeBytes)
        : failedWith(`failed to remove image ${name}: ${removed.error.message}`),
    );
  }
  return removals;
}

/** Erases the data of deleted claims, without waiting for their seven days. */
export async function removeDeletedVolumes(
  host: Host,
  deleted: readonly DeletedDirectory[],
  isDryRun: boolean,
): Promise<Removal> {
  const removals: Removal[] = [];
  for (const data of deleted.filter(holdsVolume)) {
    const sizeBytes = (await measureDeletedData(host, data)) ?? 0;
    const erased = isDryRun ? ok(undefined) : await eraseDeletedDirectory(host, data);
    const name = formatDeletedVolume(toDeletedVolume(data));
    removals.push(erased.ok ? removedOne(name, sizeBytes) : failedWith(formatErrorOnOneLine(erased.error)));
  }
  return joinRemovals(removals);
}

/** The logs go first, because containerd needs some space to record a removal. `containerd` is undefined without pods. */
export async function removeLogsAndImages(
  host: Host,
  containerd: GrpcClient | undefined,
  isDryRun: boolean,
): Promise<Removal> {
  const logs = await removeOldLogs(host, isDryRun);
  return joinRemovals([...logs, ...(containerd === undefined ? [] : await removeUnusedImages(containerd, isDryRun))]);
}

export async function releaseReserve({ files }: Host, isDryRun: boolean): Promise<Result<Removal, AppError>> {
  const stat = await files.stat(RESERVE_PATH);
  if (!stat.ok) return stat;
  if (stat.value === null) return ok({ removed: [], problems: [] });
  const removed = isDryRun ? ok(undefined) : await files.remove(RESERVE_PATH);
  return removed.ok ? ok(removedOne("the datastore's reserve", stat.value.sizeBytes)) : removed;
}

export interface DeleteDataRequest {
  readonly path: string;
  readonly isDryRun: boolean;
  /** Undefined if the node has no document or cannot parse it. */
  readonly document: Document | undefined;
  /** Says which operation is running, if any. It may be using backups and uploads. */
  readonly busyMessage: string | undefined;
}

/** A deleted claim goes as a whole, so that nobody brings back a part of it. */
async function deleteDeletedVolumes(host: Host, path: string, isDryRun: boolean): Promise<Result<Removal, AppError>> {
  const kept = await listDeletedIn(host, path.slice(0, path.indexOf(`/${DELETED_VOLUMES_NAME}`)));
  const named = kept.filter(holdsVolume).filter(({ volume }) => isAtOrBelow(volume.path, path));
  if (named.length > 0) return ok(await removeDeletedVolumes(host, named, isDryRun));
  return fail("in-use", `${path} is not the whole data of a deleted claim; nothing was deleted`, {
    hint: "name a path that `cctl volume list NODE` shows",
  });
}

/** Deletes a file or empties a directory. The directory stays, because a volume needs it with its owner and mode. */
export async function deleteData(
  host: Host,
  space: SpaceSnapshot,
  { path: given, isDryRun, document, busyMessage }: DeleteDataRequest,
): Promise<Result<Removal, AppError>> {
  const checked = await checkDataPath(host, space, given);
  if (!checked.ok) return checked;
  const path = checked.value;
  const layout = await readDataLayout(host, document);
  if (!layout.ok) return layout;
  const { kind, claim, note } = classifyPath(path, layout.value);
  if (note === DELETED_DATA_NOTE) return deleteDeletedVolumes(host, path, isDryRun);
  if (note !== undefined) {
    return fail("in-use", `${path} holds ${note} of a volume; nothing was deleted`, {
      hint: "the node removes it when that backup or restore ends; if a restore was interrupted, run it again",
    });
  }
  if (kind !== "volume" && kind !== "backups" && kind !== "uploads") {
    return fail("in-use", `${path} holds files of the system or of k0s; nothing was deleted`, {
      hint: "only volumes, backups and uploads can be deleted; `cctl disk free NODE` removes old logs and unused images",
    });
  }
  if (document === undefined && kind !== "uploads") {
    const message =
      "the node has no readable document that says where its volumes and backups are; nothing was deleted";
    return fail("unconfigured", message, {
      hint: "`cctl status NODE` shows why; `cctl disk free NODE` removes old logs without a document",
    });
  }
  const survives = checkDataDirectoriesSurvive(path, layout.value);
  if (!survives.ok) return survives;
  if (kind !== "volume" && busyMessage !== undefined) return fail("busy", busyMessage);
  const inner = [...space.mounts.keys()].find((point) => isBelow(point, path));
  if (inner !== undefined)
    return fail("mounted", `${path} contains the mount point ${inner}; nothing was deleted`, {
      hint: "name a path further down",
    });
  const stat = await host.files.stat(path, { noFollow: true });
  if (!stat.ok) return stat;
  if (stat.value === null) return fail("missing", `${path} does not exist`);
  const isDirectory = stat.value.kind === "directory";
  const mayHoldClaims = isDirectory && kind === "volume" && claim === undefined && !isInEmptyDir(path);
  const searched = mayHoldClaims ? await checkHoldsNoClaims(host, path) : ok(undefined);
  if (!searched.ok) return searched;
  const measured = await measurePaths(host, { ...space, layout: layout.value }, [path], 0);
  if (!measured.ok) return measured;
  const owner = claim === undefined ? "" : `, which belongs to volume claim ${claim}`;
  const name = `${isDirectory ? "everything in " : ""}${path}${owner}`;
  if (!isDryRun) {
    const result = await host.exec({ argv: deleteDataArgv(path, isDirectory), timeoutMs: WALK_TIMEOUT_MS });
    if (!hasFindSucceeded(result)) {
      return fail("tool-failed", `failed to delete ${name}: ${describeToolFailure(result)}`, {
        hint: "some files may be gone; stop the pod that writes there, and run the command again",
      });
    }
  }
  return ok(removedOne(name, measured.value.consumers[0]?.sizeBytes ?? 0));
}
