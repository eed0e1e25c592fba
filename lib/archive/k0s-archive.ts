/**
 * Reads the archive that `k0s backup` writes. Creating, checking and restoring a backup all use `readK0sArchive`, so
 * any backup that passes creation or a check is also accepted by a restore.
 */
import { createGunzip } from "node:zlib";
import { type AppError, appError } from "../core/app-error.ts";
import { type ByteStream, StreamError, streamErrorToResult } from "../core/byte-stream.ts";
import { ok, type Result } from "../core/result.ts";
import { formatSize } from "../core/size.ts";
import { type K0sArchiveSummary, MAX_K0S_ARCHIVE_UNPACKED_BYTES } from "./model.ts";
import { limitStreamSize, pipeThroughZlib } from "./stream.ts";
import { type TarEntry, readTar } from "./tar-stream.ts";
import { TAR_TYPE_DIRECTORY, TAR_TYPE_FILE } from "./tar.ts";

const DATASTORES = new Map<string, K0sArchiveSummary["datastore"]>([
  ["etcd-snapshot.db", "etcd"],
  ["kine-state-backup.db", "sqlite"],
]);

/** Returns the kind of datastore that an entry holds; undefined for any other entry. */
export const datastoreKindForEntry = (name: string): K0sArchiveSummary["datastore"] | undefined => DATASTORES.get(name);

/** Without these files k0s would still start, but with a new CA that no node trusts. */
const CA_FILES = ["pki/ca.crt", "pki/ca.key"];
const OTHER_TYPES: Readonly<Record<string, string>> = { "1": "a hard link", "2": "a symbolic link" };

/**
 * This limit exists because all entry names are kept in memory while the archive is read. A real archive has about a
 * hundred entries.
 */
const MAX_NAMES_BYTES = 2 * 1024 * 1024;
const MAX_COMPONENT_BYTES = 255;
const INFLATE_CHUNK_BYTES = 256 * 1024;

const TOO_LARGE = appError(
  "backup-too-large",
  `the k0s archive unpacks to ${(MAX_K0S_ARCHIVE_UNPACKED_BYTES + 1) / 2 ** 30} GiB or more, which is too large to restore`,
);

const invalidArchiveError = (reason: string): StreamError =>
  new StreamError(appError("backup-changed", `the k0s archive ${reason}`));

/** Throws for an unsafe or unsupported entry. Otherwise returns its name without a leading `./` or a trailing slash. */
function checkEntry({ name, type }: TarEntry): string {
  const shown = JSON.stringify(name.slice(0, 200));
  const parts = name.split("/").filter((part) => part !== "" && part !== ".");
  if (name.startsWith("/") || parts.includes(".."))
    throw invalidArchiveError(`contains ${shown}, a path that points outside the archive`);
  if (name.includes("\0") || parts.some((part) => Buffer.byteLength(part) > MAX_COMPONENT_BYTES)) {
    throw invalidArchiveError(`contains ${shown}, which is not a valid file name`);
  }
  if (type !== TAR_TYPE_FILE && type !== TAR_TYPE_DIRECTORY) {
    throw invalidArchiveError(
      `contains ${shown}, which is ${OTHER_TYPES[type] ?? "a special file"}; only files and directories can be restored`,
    );
  }
  return parts.join("/");
}

/**
 * Yields the entries in the order `k0s restore` needs: each directory once, and before its content. A file may appear
 * twice, as Helm's repository list does. The stream fails at its end if the datastore or the CA is missing.
 */
export async function* readK0sArchive(archive: ByteStream): AsyncIterable<TarEntry> {
  for await (const entry of translateArchiveErrors(readEntries(archive)))
    yield { ...entry, content: translateArchiveErrors(entry.content) };
}

/** Rethrows gzip and tar errors as a "k0s's archive is damaged" error. */
async function* translateArchiveErrors<T>(source: AsyncIterable<T>): AsyncIterable<T> {
  try {
    yield* source;
  } catch (thrown) {
    const { code, message } = streamErrorToResult(thrown).error;
    throw code === "zlib" || code === "tar" ? invalidArchiveError(`is corrupt: ${message}`) : thrown;
  }
}

async function* readEntries(archive: ByteStream): AsyncIterable<TarEntry> {
  const tar = pipeThroughZlib(archive, createGunzip({ chunkSize: INFLATE_CHUNK_BYTES }));
  const seen = new Map<string, Pick<TarEntry, "type" | "sizeBytes">>();
  let [namesBytes, declaredBytes] = [0, 0];
  for await (const entry of readTar(limitStreamSize(tar, MAX_K0S_ARCHIVE_UNPACKED_BYTES, TOO_LARGE))) {
    const path = checkEntry(entry);
    if ((declaredBytes += entry.sizeBytes) > MAX_K0S_ARCHIVE_UNPACKED_BYTES) throw new StreamError(TOO_LARGE);
    let name = "";
    for (const part of path === "" ? [] : path.split("/")) {
      name = name === "" ? part : `${name}/${part}`;
      const next = name === path ? { ...entry, name } : parentDirectory(name);
      const earlier = seen.get(name)?.type;
      if (earlier === TAR_TYPE_DIRECTORY && next.type === TAR_TYPE_DIRECTORY) continue;
      if (earlier !== undefined && earlier !== next.type) {
        throw invalidArchiveError(`contains ${JSON.stringify(name)} both as a file and as a directory`);
      }
      if ((namesBytes += name.length) > MAX_NAMES_BYTES)
        throw invalidArchiveError(
          `contains too many files: their names exceed the limit of ${formatSize(MAX_NAMES_BYTES)}`,
        );
      seen.set(name, { type: next.type, sizeBytes: next.sizeBytes });
      yield next;
    }
  }
  const has = (name: string): boolean => seen.get(name)?.type === TAR_TYPE_FILE && seen.get(name)?.sizeBytes !== 0;
  // `k0s backup` omits any datastore other than etcd or SQLite and only prints a warning.
  const datastores = [...DATASTORES.keys()].filter((name) => seen.has(name));
  if (datastores.length > 1) throw invalidArchiveError("contains two datastores");
  if (!datastores.some(has)) throw invalidArchiveError("contains neither an etcd nor an SQLite datastore");
  const missing = CA_FILES.find((name) => !has(name));
  if (missing !== undefined) throw invalidArchiveError(`does not contain ${missing}`);
}

const parentDirectory = (name: string): TarEntry => ({
  name,
  type: TAR_TYPE_DIRECTORY,
  mode: 0o755,
  sizeBytes: 0,
  content: { async *[Symbol.asyncIterator]() {} },
});

/**
 * Validates the k0s archive and returns its datastore kind and unpacked size. `error.code` is `backup-changed`,
 * `backup-too-large`, or the code of the input stream's error.
 */
export async function inspectK0sArchive(archive: ByteStream): Promise<Result<K0sArchiveSummary, AppError>> {
  let datastore: K0sArchiveSummary["datastore"] = "etcd";
  let unpackedBytes = 0;
  try {
    for await (const { name, sizeBytes } of readK0sArchive(archive)) {
      datastore = datastoreKindForEntry(name) ?? datastore;
      unpackedBytes += sizeBytes;
    }
    return ok({ datastore, unpackedBytes });
  } catch (thrown) {
    return streamErrorToResult(thrown);
  }
}
