/**
 * Lists and erases the data of deleted claims. The provisioner moves a volume's directory to
 * `PATH/.corium-deleted/ID/`, where the node adds a record. See docs/adr/0421-deleted-volumes.md.
 */
import { basename, dirname } from "node:path";
import { z } from "zod";
import type { DeletedVolume } from "../../api/volume-backup.ts";
import type { Document } from "../../config/document.ts";
import { DEFAULT_VOLUMES_PATH } from "../../config/schema/volumes.ts";
import { DELETED_VOLUMES_NAME, formatClaimName, parseVolumeDirectory } from "../../k0s/volumes/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";

export const HOUR_MS = 3_600_000;
export const KEEP_DELETED_MS = 7 * 24 * HOUR_MS;

const RECORD_NAME = "record.json";
/** The data gets this name before it is erased, so that nobody restores what a power loss has left of it. */
const ERASING_NAME = "erasing";
const TOOL_TIMEOUT_MS = HOUR_MS;

const recordSchema = z.object({
  deletedAt: z.string(),
  /** The node's uptime since the deletion. It decides when the data is erased, because the wall clock may jump. */
  keptMs: z.number(),
  sizeBytes: z.number().optional(),
});

export type DeletionRecord = Readonly<z.output<typeof recordSchema>>;

export interface DeletedDirectory extends DeletionRecord {
  /** `PATH/.corium-deleted/ID`. */
  readonly directory: string;
  /** Undefined if it holds no volume, as after an interrupted erasure. */
  readonly volume: Pick<DeletedVolume, "name" | "path"> | undefined;
  /** False until the watch has seen it. */
  readonly isRecorded: boolean;
}

export type DeletedData = DeletedDirectory & { readonly volume: NonNullable<DeletedDirectory["volume"]> };

export interface DeletedVolumePorts {
  readonly host: Host;
  readonly state: Pick<NodeStateStore, "meta">;
}

export const holdsVolume = (found: DeletedDirectory): found is DeletedData => found.volume !== undefined;

async function readDeletedDirectory({ files }: Host, directory: string): Promise<DeletedDirectory | undefined> {
  const [stat, names] = [await files.stat(directory, { noFollow: true }), await files.list(directory)];
  if (!stat.ok || stat.value?.kind !== "directory" || !names.ok) return undefined;
  const [volume] = names.value.flatMap((name) => parseVolumeDirectory(`${directory}/${name}`) ?? []);
  const text = await files.readText(`${directory}/${RECORD_NAME}`);
  const record = text.ok ? recordSchema.safeParse(parseJson(text.value)).data : undefined;
  return {
    ...(record ?? { deletedAt: new Date(stat.value.mtimeMs).toISOString().replace(/\.\d+/, ""), keptMs: 0 }),
    directory,
    volume: volume && { name: formatClaimName(volume), path: volume.path },
    isRecorded: record !== undefined,
  };
}

/** Lists what `root`, a directory of volumes, keeps. What cannot be read is left out, and is therefore never erased. */
export async function listDeletedIn(host: Host, root: string): Promise<readonly DeletedDirectory[]> {
  const ids = await host.files.list(`${root}/${DELETED_VOLUMES_NAME}`);
  const found: DeletedDirectory[] = [];
  for (const id of ids.ok ? ids.value : []) {
    const read = await readDeletedDirectory(host, `${root}/${DELETED_VOLUMES_NAME}/${id}`);
    if (read !== undefined) found.push(read);
  }
  return found;
}

export const findVolumesRoot = ({ directory }: DeletedDirectory): string => dirname(dirname(directory));

function readEarlierRoots({ state }: DeletedVolumePorts): readonly string[] {
  return z.array(z.string()).safeParse(parseJson(state.meta.get("deleted-volume-roots") ?? "")).data ?? [];
}

/** Lists the oldest first. A worker without the `volumes` block still gets volumes in the default path. */
export async function listDeletedDirectories(
  ports: DeletedVolumePorts,
  document: Document | undefined,
): Promise<readonly DeletedDirectory[]> {
  const roots = new Set([document?.volumes?.path ?? DEFAULT_VOLUMES_PATH, ...readEarlierRoots(ports)]);
  const found: DeletedDirectory[] = [];
  for (const root of roots) found.push(...(await listDeletedIn(ports.host, root)));
  return found.toSorted((a, b) => b.keptMs - a.keptMs || a.deletedAt.localeCompare(b.deletedAt));
}

/** Remembers where the node keeps volumes, so that deleted data is still found after `volumes.path` has changed. */
export function rememberVolumesRoots(ports: DeletedVolumePorts, current: string, found: readonly DeletedDirectory[]) {
  const roots = [...new Set([current, ...found.map(findVolumesRoot)])].toSorted();
  const text = JSON.stringify(roots);
  if (text !== ports.state.meta.get("deleted-volume-roots")) ports.state.meta.set("deleted-volume-roots", text);
}

export const toDeletedVolume = ({ directory, volume, deletedAt, keptMs, sizeBytes }: DeletedData): DeletedVolume => ({
  id: basename(directory),
  ...volume,
  deletedAt,
  remainingHours: Math.max(0, Math.ceil((KEEP_DELETED_MS - keptMs) / HOUR_MS)),
  ...(sizeBytes !== undefined && { sizeBytes }),
});

export async function listDeletedVolumes(
  ports: DeletedVolumePorts,
  document: Document | undefined,
): Promise<readonly DeletedVolume[]> {
  return (await listDeletedDirectories(ports, document)).filter(holdsVolume).map(toDeletedVolume);
}

export const writeDeletionRecord = (
  { files }: Host,
  { directory, deletedAt, keptMs, sizeBytes }: DeletedDirectory,
): Promise<Result<void, AppError>> =>
  files.write(`${directory}/${RECORD_NAME}`, JSON.stringify({ deletedAt, keptMs, sizeBytes }), { mode: 0o600 });

export async function measureDeletedData(host: Host, { volume, sizeBytes }: DeletedData): Promise<number | undefined> {
  if (sizeBytes !== undefined) return sizeBytes;
  const argv = ["du", "--summarize", "--one-file-system", "--block-size=1", volume.path];
  const measured = Number.parseInt((await host.exec({ argv, timeoutMs: TOOL_TIMEOUT_MS })).stdout, 10);
  return Number.isNaN(measured) ? undefined : measured;
}

/** It removes the directory itself only if that is empty, because the provisioner may just be moving a volume into it. */
export async function eraseDeletedDirectory(
  host: Host,
  { directory, volume }: Pick<DeletedDirectory, "directory" | "volume">,
): Promise<Result<void, AppError>> {
  const erasing = `${directory}/${ERASING_NAME}`;
  const failure = `failed to erase ${volume?.path ?? directory}`;
  const renamed = volume === undefined ? ok(undefined) : await host.files.rename(volume.path, erasing);
  // A full filesystem may have no space for the new name, and must be freed all the same.
  if (!renamed.ok && renamed.error.code !== "ENOSPC") return fail("volumes", failure, { cause: renamed.error });
  const paths = [renamed.ok || volume === undefined ? erasing : volume.path, `${directory}/${RECORD_NAME}`];
  for (const argv of [
    ...paths.map((path) => ["rm", "-rf", "--one-file-system", path]),
    ...[directory, dirname(directory)].map((path) => ["rmdir", "--ignore-fail-on-non-empty", path]),
  ]) {
    const { exitCode, stderr } = await host.exec({ argv, timeoutMs: TOOL_TIMEOUT_MS });
    if (exitCode !== 0) return fail("volumes", `${failure}: ${stderr.trim()}`);
  }
  return ok(undefined);
}
