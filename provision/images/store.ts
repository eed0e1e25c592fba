/** The files of image bundles: which there are, whether there is room for another, and whether one is what it should be. */
import { formatSize } from "../../disks/describe.ts";
import { minuteMs, outcomeOf, tool } from "../../disks/tool.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import {
  type Bundle,
  bundleOfFile,
  type Ending,
  isTar,
  LARGEST_IMAGES_BYTES,
  notTar,
  TAR_HEADER_BYTES,
} from "./model.ts";

/** To read or write the largest bundle on a slow stick. */
const WHOLE_FILE_MS = 60 * minuteMs;

/** The file, containerd's copy of it, and its layers unpacked. */
const COPIES = 3;
/** Left to the journal, the datastore and pods. */
const SPARED_BYTES = 256 * 1024 * 1024;

export interface StoredBundle extends Bundle {
  readonly ending: Ending;
  readonly path: string;
  readonly sizeBytes: number;
}

export async function bundlesIn({ files }: Host, folder: string): Promise<Result<readonly StoredBundle[], AppError>> {
  const listed = await files.list(folder);
  if (!listed.ok) return listed.error.code === "ENOENT" ? ok([]) : listed;
  const found: StoredBundle[] = [];
  for (const file of listed.value) {
    const [bundle, path] = [bundleOfFile(file), `${folder}/${file}`];
    const sizeBytes = await sizeOf({ files }, path);
    if (bundle !== undefined && sizeBytes !== undefined) found.push({ ...bundle, path, sizeBytes });
  }
  return ok(found);
}

/** Undefined where there is no such file. */
export async function sizeOf({ files }: Pick<Host, "files">, path: string): Promise<number | undefined> {
  const stat = await files.stat(path);
  return stat.ok ? stat.value?.sizeBytes : undefined;
}

export async function removeBundles(
  host: Host,
  folder: string,
  isMeant: (bundle: StoredBundle) => boolean,
): Promise<Result<void, AppError>> {
  const found = await bundlesIn(host, folder);
  if (!found.ok) return found;
  for (const { path } of found.value.filter(isMeant)) {
    const removed = await host.files.remove(path);
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/** Makes the folder, and refuses unless it has room for a bundle of this size, of which `writtenBytes` are there. */
export async function makeRoom(
  host: Host,
  folder: string,
  sizeBytes: number,
  writtenBytes = 0,
): Promise<Result<void, AppError>> {
  if (sizeBytes > LARGEST_IMAGES_BYTES)
    return fail("too-large", `an image bundle has at most ${formatSize(LARGEST_IMAGES_BYTES)}`);
  const made = await host.files.mkdir(folder, { mode: 0o700 });
  const free = made.ok ? await host.large.freeBytes(folder) : made;
  if (!free.ok) return free;
  const needed = COPIES * sizeBytes - writtenBytes + SPARED_BYTES;
  if (free.value >= needed) return ok(undefined);
  return fail(
    "no-room",
    `${folder} has ${formatSize(free.value)} free, and the bundle needs ${formatSize(needed)} with its images unpacked`,
    {
      hint: "make room there: cctl images list shows bundles that may be removed",
    },
  );
}

export async function checkBundle(host: Host, path: string, { sha256 }: Bundle): Promise<Result<void, AppError>> {
  const ran = await host.exec({ argv: ["sha256sum", path], timeoutMs: WHOLE_FILE_MS });
  const hashed = outcomeOf(ran);
  if (!hashed.ok) return hashed;
  const found = ran.stdout.slice(0, 64);
  if (found !== sha256) {
    return fail("other-hash", `the file has the SHA-256 ${found}, wanted ${sha256}`, {
      hint: "it is another file, or was damaged on its way",
    });
  }
  const start = await host.large.readAt(path, 0, TAR_HEADER_BYTES);
  if (!start.ok) return start;
  return isTar(start.value) ? ok(undefined) : notTar("the file");
}

/** A copy that is what it should be is on the disk when this returns; any other is removed. */
export async function sealBundle(host: Host, path: string, bundle: Bundle): Promise<Result<void, AppError>> {
  const checked = await checkBundle(host, path, bundle);
  const synced = checked.ok ? await tool(host, ["sync", path], { timeoutMs: WHOLE_FILE_MS }) : checked;
  if (synced.ok) return ok(undefined);
  await host.files.remove(path);
  return synced;
}

export async function copyBundle(
  host: Host,
  from: string,
  to: string,
  sizeBytes: number,
): Promise<Result<void, AppError>> {
  const removed = await host.files.remove(to);
  const room = removed.ok ? await makeRoom(host, to.slice(0, to.lastIndexOf("/")), sizeBytes) : removed;
  const copied = room.ok
    ? await tool(host, ["cp", "--no-preserve=mode", from, to], { timeoutMs: WHOLE_FILE_MS })
    : room;
  return copied.ok ? ok(undefined) : copied;
}
