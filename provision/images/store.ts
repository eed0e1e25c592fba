/** Lists, copies and removes image bundle files, and checks for free space. */
import { formatSize } from "../../lib/core/size.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import {
  type ImageBundle,
  parseImageBundleFileName,
  type ImageBundleFileExtension,
  IMAGE_BUNDLE_COPIES_ON_DISK,
  MAX_IMAGE_BUNDLE_BYTES,
  imageBundleTooLargeFailure,
} from "../../lib/images/bundle.ts";

/** This is long enough to read or write the largest bundle on a slow USB drive. */
export const WHOLE_FILE_TIMEOUT_MS = 60 * ONE_MINUTE_MS;

/** This much space is kept free for the journal, the datastore and pods. */
const RESERVED_BYTES = 256 * 1024 * 1024;

export interface StoredImageBundle extends ImageBundle {
  readonly ending: ImageBundleFileExtension;
  readonly path: string;
  readonly sizeBytes: number;
}

export async function listImageBundles(
  { files }: Host,
  directory: string,
): Promise<Result<readonly StoredImageBundle[], AppError>> {
  const listed = await files.list(directory);
  if (!listed.ok) return listed.error.code === "ENOENT" ? ok([]) : listed;
  const found: StoredImageBundle[] = [];
  for (const file of listed.value) {
    const [bundle, path] = [parseImageBundleFileName(file), `${directory}/${file}`];
    const sizeBytes = await readFileSizeBytes({ files }, path);
    if (bundle !== undefined && sizeBytes !== undefined) found.push({ ...bundle, path, sizeBytes });
  }
  return ok(found);
}

/** Finds a complete bundle by its hash. One that also has the wanted name comes first. */
export async function findImageBundle(
  host: Host,
  directory: string,
  { name, sha256 }: ImageBundle,
): Promise<StoredImageBundle | undefined> {
  const listed = await listImageBundles(host, directory);
  const found = (listed.ok ? listed.value : []).filter((each) => each.ending === "tar" && each.sha256 === sha256);
  return found.find((each) => each.name === name) ?? found[0];
}

/** Returns a file's size, or undefined if the file does not exist. */
export async function readFileSizeBytes({ files }: Pick<Host, "files">, path: string): Promise<number | undefined> {
  const stat = await files.stat(path);
  return stat.ok ? stat.value?.sizeBytes : undefined;
}

export async function removeImageBundles(
  host: Host,
  directory: string,
  shouldRemove: (bundle: StoredImageBundle) => boolean,
): Promise<Result<void, AppError>> {
  const found = await listImageBundles(host, directory);
  if (!found.ok) return found;
  for (const { path } of found.value.filter(shouldRemove)) {
    const removed = await host.files.remove(path);
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/**
 * Creates the directory and fails unless it has space for a bundle of this size, of which `writtenBytes` are already
 * stored.
 */
export async function prepareImageBundleDirectory(
  host: Host,
  directory: string,
  sizeBytes: number,
  writtenBytes = 0,
): Promise<Result<void, AppError>> {
  if (sizeBytes > MAX_IMAGE_BUNDLE_BYTES) return imageBundleTooLargeFailure("the image bundle", sizeBytes);
  const created = await host.files.mkdir(directory, { mode: 0o700 });
  const free = created.ok ? await host.large.freeBytes(directory) : created;
  if (!free.ok) return free;
  const needed = IMAGE_BUNDLE_COPIES_ON_DISK * sizeBytes - writtenBytes + RESERVED_BYTES;
  if (free.value >= needed) return ok(undefined);
  return fail(
    "no-room",
    `not enough space in ${directory}: ${formatSize(free.value)} free, but the bundle needs ${formatSize(needed)} including its unpacked images`,
    {
      hint: "free up space; 'cctl images list' shows the bundles that can be removed",
    },
  );
}

export async function copyImageBundle(
  host: Host,
  from: string,
  to: string,
  sizeBytes: number,
): Promise<Result<void, AppError>> {
  const removed = await host.files.remove(to);
  const space = removed.ok
    ? await prepareImageBundleDirectory(host, to.slice(0, to.lastIndexOf("/")), sizeBytes)
    : removed;
  const copied = space.ok
    ? await runOrFail(host, ["cp", "--no-preserve=mode", from, to], { timeoutMs: WHOLE_FILE_TIMEOUT_MS })
    : space;
  return copied.ok ? ok(undefined) : copied;
}
