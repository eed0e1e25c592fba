/** Finds the directories in which a node's document keeps volumes and backups. */
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { backupSchema } from "../../config/schema/backup.ts";
import { DEFAULT_VOLUMES_PATH } from "../../config/schema/volumes.ts";
import { type AppError, hasErrorCode } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { DataDirectory, DataLayout } from "./model.ts";

/** A parsed document has no `backup` block while backups are paused, but their destinations still need protection. */
export function withPausedBackups({
  document,
  raw,
}: { readonly document?: Document | undefined; readonly raw?: unknown } = {}): Document | undefined {
  if (document === undefined || document.backup !== undefined) return document;
  const { data } = backupSchema.safeParse(getValueAtPath(raw, ["backup"]));
  return data === undefined ? document : ({ ...document, backup: data } as Document);
}

/** The default path always counts, because a worker without the `volumes` block still gets volumes there. */
export function listDataDirectories(document: Document | undefined): DataLayout {
  const { volumes, backup, backupStore } = document ?? {};
  const entry = (use: DataDirectory["use"], path: string | undefined): DataLayout =>
    path === undefined ? [] : [{ use, path }];
  return [
    ...entry("volumes", volumes?.path),
    ...entry("volumes", DEFAULT_VOLUMES_PATH),
    ...entry("repositories", backup?.volumes?.path && `${backup.volumes.path}/volumes`),
    ...entry("own-backups", backup?.path),
    ...entry("received-backups", backupStore?.path),
  ];
}

/** Lists each directory under the document's name for it and, if that leads through a symbolic link, under its real one. */
export async function readDataLayout(
  { files }: Host,
  document: Document | undefined,
): Promise<Result<DataLayout, AppError>> {
  const layout: DataDirectory[] = [];
  for (const directory of listDataDirectories(document)) {
    layout.push(directory);
    const real = await files.realpath(directory.path);
    if (!real.ok && !hasErrorCode(real.error, "ENOENT", "ENOTDIR")) return real;
    if (real.ok && real.value !== directory.path) layout.push({ ...directory, path: real.value });
  }
  return ok(layout);
}
