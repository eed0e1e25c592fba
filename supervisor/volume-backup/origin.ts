/**
 * Records which copy the data of a directory continues, in a file beside it that pods cannot reach. The file survives
 * with a data disk, so a restore can tell that disk from an older or foreign one without trusting a clock.
 */
import { basename, dirname } from "node:path";
import { z } from "zod";
import { readMountTable } from "../../k0s/pods/mounts.ts";
import { DATA_ORIGIN_NAME } from "../../k0s/volumes/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";

const originSchema = z.object({
  /** `backup`: the copy was made from this directory. Otherwise the directory was made from the copy, if there was one. */
  by: z.enum(["backup", "restore", "rehearsal"]),
  clusterId: z.string().optional(),
  repository: z.string().optional(),
  sequence: z.number().optional(),
  /** A backup does not know the ID yet, and its repository and sequence identify the copy. */
  snapshot: z.string().optional(),
  /** The date of the copy, which is only displayed. */
  at: z.string().optional(),
  /** The first boot that has restored the copy. */
  restoreId: z.string().optional(),
  /** True if a rehearsal has found the data on the disk, so that its reset must not delete it. */
  isKept: z.boolean().optional(),
  /** The UUID of the filesystem if the directory is a mount point, because this file is then on another disk. */
  filesystem: z.string().optional(),
});

export type DataOrigin = Readonly<z.output<typeof originSchema>>;

export const toOriginPath = (path: string): string => `${dirname(path)}/${DATA_ORIGIN_NAME}/${basename(path)}`;

/** Returns undefined unless the path is a mount point, and an empty string if the UUID is unknown. */
async function readFilesystemUuid(host: Host, path: string): Promise<string | undefined> {
  const table = await readMountTable(host.files);
  if (!table.ok) return "";
  if (table.value.every(({ point }) => point !== path)) return undefined;
  const { exitCode, stdout } = await host.exec({
    argv: ["findmnt", "--noheadings", "--output=UUID", "--mountpoint", path],
  });
  return exitCode === 0 ? stdout.trim() : "";
}

/** Returns undefined if the origin is unknown, as it is on the disks of older releases. */
export async function readDataOrigin(host: Host, path: string): Promise<DataOrigin | undefined> {
  const text = await host.files.readText(toOriginPath(path), { maxBytes: 4096 });
  const origin = text.ok ? originSchema.safeParse(parseJson(text.value)).data : undefined;
  if (origin === undefined || origin.filesystem === "") return undefined;
  return origin.filesystem === (await readFilesystemUuid(host, path)) ? origin : undefined;
}

/** A failure, as on a full disk, is ignored: a missing or outdated origin only makes a later restore ask the operator. */
export async function writeDataOrigin(host: Host, path: string, origin: DataOrigin): Promise<void> {
  const text = JSON.stringify({ ...origin, filesystem: await readFilesystemUuid(host, path) });
  const created = await host.files.mkdir(dirname(toOriginPath(path)), { mode: 0o700 });
  if (created.ok) await host.files.write(toOriginPath(path), text, { mode: 0o600 });
}

/** This must succeed before a directory gets other data, which the old origin would vouch for. */
export const forgetDataOrigin = (host: Host, path: string): Promise<Result<void, AppError>> =>
  host.files.remove(toOriginPath(path));
