import type { Stats } from "node:fs";
import * as fs from "node:fs/promises";
import { basename, dirname, join } from "node:path";

import { toErrorCode } from "../core/error-code.ts";
import type { AppError } from "../core/app-error.ts";
import { appError } from "../core/app-error.ts";
import { type ByteRange, type ByteStream, StreamError } from "../core/byte-stream.ts";
import { isPersistentPath } from "../core/paths.ts";
import type { FileStat, Files, FileWriteOptions } from "../core/ports.ts";
import type { Result } from "../core/result.ts";
import { err, ok } from "../core/result.ts";
import { isTemporaryFileName, formatTemporaryFileName } from "../core/temporary.ts";
import { formatTooLarge } from "../core/size.ts";

export interface RealFilesOptions {
  /**
   * The paths under /etc that persist, and the directory that stores their copies, such as `/var/lib/corium/etc`. If
   * absent, nothing is persisted, as on the live system or a workstation.
   */
  readonly keptEtc?: { readonly directory: string; readonly paths: readonly string[] };
  /**
   * The upper layer of the overlay on /etc. `keep` copies only from this layer, because persisting the image's own
   * symlinks would hide those of a later image. If it is unset or missing, `keep` copies from /etc itself.
   */
  readonly etcUpper?: string;
  /** The directory that a test uses in place of /etc. */
  readonly etc?: string;
  /** Allows reading from pipes, for commands that a user runs from a shell with `--file <(…)`. */
  readonly takesPipes?: true;
}

export function createRealFiles(options: RealFilesOptions = {}): Files {
  const etc = options.etc ?? "/etc";
  /**
   * Returns the path of a file's persistent copy, or undefined if it has none. That copy is always changed before the
   * live file.
   */
  const persistentCopyPath = (path: string): string | undefined => {
    if (options.keptEtc === undefined || !path.startsWith(`${etc}/`)) return undefined;
    const below = path.slice(etc.length);
    return isPersistentPath(options.keptEtc.paths, `/etc${below}`) ? join(options.keptEtc.directory, below) : undefined;
  };
  const applyToBothCopies = async (
    path: string,
    change: (path: string) => Promise<void>,
  ): Promise<Result<void, AppError>> => {
    const kept = persistentCopyPath(path);
    return tryFileOperation(path, async () => {
      if (kept !== undefined) await change(kept);
      await change(path);
    });
  };
  const statForReading = async (path: string): Promise<Stats> => {
    const stat = await fs.stat(path);
    // Opening a pipe blocks until there is a writer, possibly forever.
    if (options.takesPipes !== true && stat.isFIFO()) throw Object.assign(new Error("a pipe"), { code: "EPIPE" });
    return stat;
  };
  const read = async (path: string, maxBytes = Number.POSITIVE_INFINITY): Promise<Uint8Array> => {
    const stat = await statForReading(path);
    // Reading a file of known size in one call takes a third of the CPU time. It may have grown since the stat.
    const whole = stat.isFile() && stat.size > 0 && stat.size <= maxBytes ? await fs.readFile(path) : undefined;
    return whole !== undefined && whole.length <= maxBytes ? new Uint8Array(whole) : readCapped(path, maxBytes);
  };

  return {
    read: (path, callOptions) => tryFileOperation(path, () => read(path, callOptions?.maxBytes)),
    readText: (path, callOptions) =>
      tryFileOperation(path, async () => decoder.decode(await read(path, callOptions?.maxBytes))),
    async *readChunks(path, range) {
      try {
        await statForReading(path);
        yield* readChunks(path, range);
      } catch (thrown) {
        throw new StreamError(fileError(path, thrown));
      }
    },
    write(path, content, writeOptions) {
      if (typeof content === "object" && Symbol.asyncIterator in content && persistentCopyPath(path) !== undefined) {
        throw new Error(
          `cannot write a stream to ${path}: a persistent file is written twice, and a stream can be read only once`,
        );
      }
      return applyToBothCopies(path, (at) => writeDurably(at, content, writeOptions));
    },
    remove: (path, callOptions) =>
      applyToBothCopies(path, async (at) => {
        try {
          if (callOptions?.recursive === true) await fs.rm(at, { recursive: true, force: true });
          else await fs.unlink(at);
          await syncDirectory(dirname(at));
        } catch (thrown) {
          if (codeOf(thrown) !== "ENOENT") throw thrown;
        }
      }),
    async rename(from, to) {
      const keptFrom = persistentCopyPath(from);
      const keptTo = persistentCopyPath(to);
      return tryFileOperation(from, async () => {
        if (keptFrom !== undefined && keptTo !== undefined) await renameDurably(keptFrom, keptTo);
        else if (keptTo !== undefined) await mirror(from, keptTo);
        await renameDurably(from, to);
        if (keptFrom !== undefined && keptTo === undefined) await fs.rm(keptFrom, { recursive: true, force: true });
      });
    },
    mkdir: (path, writeOptions) =>
      applyToBothCopies(path, async (at) => {
        await makeDirectories(at, writeOptions.mode);
        await setOwner(at, writeOptions);
      }),
    list: (path) => tryFileOperation(path, async () => (await fs.readdir(path)).toSorted()),
    stat: async (path, callOptions) => {
      try {
        return ok(toStat(await (callOptions?.noFollow === true ? fs.lstat(path) : fs.stat(path))));
      } catch (thrown) {
        return isAbsent(thrown) ? ok(null) : err(fileError(path, thrown));
      }
    },
    realpath: (path) => tryFileOperation(path, () => fs.realpath(path)),
    readlink: (path) => tryFileOperation(path, () => fs.readlink(path)),
    symlink: (target, path) => applyToBothCopies(path, (at) => linkDurably(target, at)),
    async keep(path) {
      const kept = persistentCopyPath(path);
      if (kept === undefined) return ok(undefined);
      const upper = options.etcUpper;
      const isLayered = upper !== undefined && (await isDirectory(upper));
      const from = isLayered ? join(upper, path.slice(etc.length)) : path;
      return tryFileOperation(path, () => mirror(from.replace(/\/$/, ""), kept));
    },
  };
}

async function readCapped(path: string, maxBytes: number): Promise<Uint8Array> {
  const handle = await fs.open(path, "r");
  try {
    const chunks: Uint8Array[] = [];
    let size = 0;
    // Files in /proc and /sys report a size of zero, so read until EOF instead of trusting stat. Most files are small
    // and a status request reads dozens, so the buffers start small and grow with the file.
    for (;;) {
      const buffer = new Uint8Array(Math.min(64 * 1024, Math.max(4 * 1024, size)));
      const { bytesRead } = await handle.read(buffer, 0, buffer.length, null);
      if (bytesRead === 0) break;
      size += bytesRead;
      if (size > maxBytes) {
        const { size: fileBytes } = await handle.stat();
        const message = formatTooLarge(path, fileBytes > maxBytes ? fileBytes : undefined, maxBytes);
        throw new StreamError(appError("EFBIG", message));
      }
      chunks.push(buffer.subarray(0, bytesRead));
    }
    return new Uint8Array(Buffer.concat(chunks));
  } finally {
    await handle.close();
  }
}

const CHUNK_BYTES = 256 * 1024;

async function* readChunks(path: string, range?: ByteRange): ByteStream {
  const handle = await fs.open(path, "r");
  try {
    for (let done = 0; done !== range?.sizeBytes;) {
      const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, (range?.sizeBytes ?? Number.POSITIVE_INFINITY) - done));
      // Pass no position unless a range is requested, because a pipe cannot seek.
      const { bytesRead } = await handle.read(
        buffer,
        0,
        buffer.length,
        range === undefined ? null : range.offset + done,
      );
      if (bytesRead === 0) return;
      done += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await handle.close();
  }
}

let temporaryCount = 0;

async function writeDurably(
  path: string,
  content: string | Uint8Array | ByteStream,
  writeOptions: FileWriteOptions,
): Promise<void> {
  const directory = dirname(path);
  await makeDirectories(directory, 0o755);
  temporaryCount += 1;
  const temporary = join(directory, formatTemporaryFileName(basename(path), process.pid, temporaryCount));
  try {
    // The final mode is set with chmod, because the umask restricts the mode given to open(2). The file is never more
    // permissive than requested, even briefly.
    const handle = await fs.open(temporary, "wx", writeOptions.mode & 0o600);
    try {
      if (typeof content === "string" || content instanceof Uint8Array) await handle.writeFile(content);
      else {
        for await (const chunk of content) {
          for (let done = 0; done < chunk.length;) done += (await handle.write(chunk, done)).bytesWritten;
        }
      }
      await setOwner(temporary, writeOptions);
      await fs.chmod(temporary, writeOptions.mode);
      await handle.sync();
    } finally {
      await handle.close();
    }
    await (writeOptions.isNew === true ? renameExclusively(temporary, path) : fs.rename(temporary, path));
  } catch (thrown) {
    await fs.rm(temporary, { force: true });
    throw thrown;
  }
  await syncDirectory(directory);
}

/** The errors of link(2) on a filesystem without hard links, such as exFAT or the shared directory of a VM. */
const NO_HARD_LINKS = ["EPERM", "ENOTSUP", "EOPNOTSUPP", "ENOSYS"];

/** Fails with EEXIST if `to` exists, which rename(2) would replace. */
async function renameExclusively(from: string, to: string): Promise<void> {
  try {
    await fs.link(from, to);
  } catch (thrown) {
    if (!NO_HARD_LINKS.includes((thrown as NodeJS.ErrnoException).code ?? "")) throw thrown;
    // An empty file reserves the name.
    await (await fs.open(to, "wx", 0o600)).close();
    return fs.rename(from, to);
  }
  await fs.unlink(from);
}

async function linkDurably(target: string, path: string): Promise<void> {
  const directory = dirname(path);
  await makeDirectories(directory, 0o755);
  temporaryCount += 1;
  const temporary = join(directory, formatTemporaryFileName(basename(path), process.pid, temporaryCount));
  await fs.symlink(target, temporary);
  await fs.rename(temporary, path);
  await syncDirectory(directory);
}

async function renameDurably(from: string, to: string): Promise<void> {
  await makeDirectories(dirname(to), 0o755);
  await fs.rename(from, to);
  await syncDirectory(dirname(to));
  if (dirname(from) !== dirname(to)) await syncDirectory(dirname(from));
}

const isDirectory = async (path: string): Promise<boolean> =>
  (await fs.stat(path).catch(() => undefined))?.isDirectory() === true;

/** Makes `to` a copy of `from`, and removes it if `from` does not exist. Symlinks are copied as symlinks. */
async function mirror(from: string, to: string): Promise<void> {
  const stat = await fs.lstat(from).catch((thrown: unknown) => {
    if (isAbsent(thrown)) return undefined;
    throw thrown;
  });
  // In an overlay's upper layer, a character device is a whiteout that marks the lower file as deleted.
  if (stat === undefined || stat.isCharacterDevice()) {
    await fs.rm(to, { recursive: true, force: true });
    await syncDirectory(dirname(to)).catch(() => {});
    return;
  }
  if (stat.isSymbolicLink()) {
    const target = await fs.readlink(from);
    if ((await fs.readlink(to).catch(() => undefined)) !== target) await linkDurably(target, to);
    return;
  }
  if (stat.isDirectory()) {
    await makeDirectories(to, stat.mode & 0o7777);
    const sourceNames = (await fs.readdir(from)).filter((name) => !isTemporaryFileName(name));
    const present = await fs.readdir(to);
    for (const name of sourceNames) await mirror(join(from, name), join(to, name));
    for (const name of present.filter((other) => !sourceNames.includes(other))) {
      await fs.rm(join(to, name), { recursive: true, force: true });
    }
    await syncDirectory(to);
    return;
  }
  if (!stat.isFile()) return;
  const content = await fs.readFile(from);
  const old = await fs.readFile(to).catch(() => undefined);
  const oldStat = await fs.lstat(to).catch(() => undefined);
  if (old !== undefined && old.equals(content) && oldStat?.mode === stat.mode && oldStat.uid === stat.uid) return;
  await writeDurably(to, content, { mode: stat.mode & 0o7777 });
  if (process.geteuid?.() === 0) await fs.chown(to, stat.uid, stat.gid);
}

async function makeDirectories(path: string, mode: number, hasParent = false): Promise<void> {
  try {
    await fs.mkdir(path, { mode });
  } catch (thrown) {
    const code = codeOf(thrown);
    if (code === "EEXIST") {
      if ((await fs.stat(path)).isDirectory()) return;
      throw thrown;
    }
    // A deleted working directory and some virtual filesystems give ENOENT although the parent exists.
    if (code !== "ENOENT" || hasParent || dirname(path) === path) throw thrown;
    await makeDirectories(dirname(path), 0o755);
    await makeDirectories(path, mode, true);
    return;
  }
  await fs.chmod(path, mode);
  await syncDirectory(dirname(path));
}

async function syncDirectory(path: string): Promise<void> {
  const handle = await fs.open(path, "r");
  try {
    await handle.sync();
  } catch (thrown) {
    // Some filesystems (9p, and overlay's merged directories on old kernels) cannot fsync a directory, and there is no
    // alternative.
    if (codeOf(thrown) !== "EINVAL") throw thrown;
  } finally {
    await handle.close();
  }
}

async function setOwner(path: string, writeOptions: FileWriteOptions): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  const { user, group } = writeOptions.owner ?? { user: "root", group: "root" };
  await fs.chown(path, await idOf("/etc/passwd", user), await idOf("/etc/group", group));
}

async function idOf(database: string, name: string): Promise<number> {
  if (name === "root") return 0;
  const entry = (await fs.readFile(database, "utf8")).split("\n").find((line) => line.startsWith(`${name}:`));
  const id = Number(entry?.split(":")[2]);
  if (!Number.isInteger(id)) throw Object.assign(new Error(`${name} was not found in ${database}`), { code: "EOWNER" });
  return id;
}

function toStat(stat: Stats): FileStat {
  return {
    kind: kindOf(stat),
    sizeBytes: stat.size,
    mode: stat.mode & 0o7777,
    uid: stat.uid,
    gid: stat.gid,
    mtimeMs: stat.mtimeMs,
  };
}

function kindOf(stat: Stats): FileStat["kind"] {
  if (stat.isFile()) return "file";
  if (stat.isDirectory()) return "directory";
  if (stat.isSymbolicLink()) return "symlink";
  if (stat.isBlockDevice()) return "block";
  return stat.isCharacterDevice() ? "char" : "other";
}

export async function tryFileOperation<T>(path: string, work: () => Promise<T>): Promise<Result<T, AppError>> {
  try {
    return ok(await work());
  } catch (thrown) {
    return err(fileError(path, thrown));
  }
}

/** The decoder keeps a byte order mark, because content that is read is compared with what was written. */
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

const codeOf = (thrown: unknown): string | undefined =>
  thrown instanceof Error && "code" in thrown && typeof thrown.code === "string" ? thrown.code : undefined;

/** ENOTDIR also counts as absent: a parent is a file, so the path cannot exist. */
const isAbsent = (thrown: unknown): boolean => codeOf(thrown) === "ENOENT" || codeOf(thrown) === "ENOTDIR";

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "does not exist",
  EACCES: "cannot be accessed: permission denied",
  EPERM: "cannot be changed: operation not permitted",
  EROFS: "is on a read-only filesystem",
  ENOSPC: "cannot be written: no space left on device",
  EISDIR: "is a directory",
  ENOTDIR: "has a parent that is not a directory",
  EFBIG: "cannot be written: it would exceed the filesystem's maximum file size",
  EPIPE: "is a pipe, not a file",
  EEXIST: "already exists",
  EIO: "cannot be read or written: disk I/O error",
};

function fileError(path: string, thrown: unknown): AppError {
  if (thrown instanceof StreamError) return thrown.error;
  const code = codeOf(thrown) ?? "EUNKNOWN";
  const text = thrown instanceof Error ? thrown.message : String(thrown);
  return appError(toErrorCode(code), `${path} ${REASONS[code] ?? `failed: ${text}`}`);
}
