/**
 * The archive that `k0s backup` writes. Making a backup, checking one and restoring one all read it through `readK0sArchive`,
 * so a backup that the first two accept is one that the third accepts.
 */
import { createGunzip } from "node:zlib";
import { type AppError, appError } from "../core/app-error.ts";
import { type ByteStream, StreamError, streamFailure } from "../core/byte-stream.ts";
import { ok, type Result } from "../core/result.ts";
import { type K0sSummary, MAX_UNPACKED_BYTES } from "./model.ts";
import { capped, throughZlib } from "./stream.ts";
import { type Entry, readTar } from "./tar-stream.ts";
import { DIRECTORY, FILE } from "./tar.ts";

const DATASTORES = new Map<string, K0sSummary["datastore"]>([
  ["etcd-snapshot.db", "etcd"],
  ["kine-state-backup.db", "sqlite"],
]);

/** Returns the kind of datastore that an entry holds; undefined for any other entry. */
export const datastoreOf = (name: string): K0sSummary["datastore"] | undefined => DATASTORES.get(name);

/** Without these k0s would start all the same, with a new CA that no node trusts. */
const CA_FILES = ["pki/ca.crt", "pki/ca.key"];
const OTHER_TYPES: Readonly<Record<string, string>> = { "1": "a hard link", "2": "a symbolic link" };

/** Every name is kept in memory while the archive is read. A real archive has about a hundred. */
const MAX_NAMES_BYTES = 2 * 1024 * 1024;
const MAX_COMPONENT_BYTES = 255;
const INFLATE_CHUNK_BYTES = 256 * 1024;

const TOO_LARGE = appError(
  "backup-too-large",
  `k0s's archive unpacks to ${(MAX_UNPACKED_BYTES + 1) / 2 ** 30} GiB or more, which is too large to restore`,
);

const invalid = (why: string): StreamError => new StreamError(appError("backup-changed", `k0s's archive ${why}`));

/** Returns the entry's name without a leading `./` or a trailing slash. */
function checkEntry({ name, type }: Entry): string {
  const shown = JSON.stringify(name.slice(0, 200));
  const parts = name.split("/").filter((part) => part !== "" && part !== ".");
  if (name.startsWith("/") || parts.includes("..")) throw invalid(`holds ${shown}, a path that leads outside it`);
  if (name.includes("\0") || parts.some((part) => Buffer.byteLength(part) > MAX_COMPONENT_BYTES)) {
    throw invalid(`holds ${shown}, which is not a valid file name`);
  }
  if (type !== FILE && type !== DIRECTORY) {
    throw invalid(`holds ${shown}, ${OTHER_TYPES[type] ?? "a special file"}; only files and directories are restored`);
  }
  return parts.join("/");
}

/**
 * Yields the entries as `k0s restore` needs them: each directory once, and before its content. A file may come twice, as Helm's
 * list of repositories does. The stream fails at its end if the datastore or the CA is missing.
 */
export async function* readK0sArchive(archive: ByteStream): AsyncIterable<Entry> {
  for await (const entry of naming(readEntries(archive))) yield { ...entry, content: naming(entry.content) };
}

/** Words the failures of gzip and tar as failures of this archive. */
async function* naming<T>(source: AsyncIterable<T>): AsyncIterable<T> {
  try {
    yield* source;
  } catch (thrown) {
    const { code, message } = streamFailure(thrown).error;
    throw code === "zlib" || code === "tar" ? invalid(`is damaged: ${message}`) : thrown;
  }
}

async function* readEntries(archive: ByteStream): AsyncIterable<Entry> {
  const tar = throughZlib(archive, createGunzip({ chunkSize: INFLATE_CHUNK_BYTES }));
  const seen = new Map<string, Pick<Entry, "type" | "sizeBytes">>();
  let [namesBytes, declaredBytes] = [0, 0];
  for await (const entry of readTar(capped(tar, MAX_UNPACKED_BYTES, TOO_LARGE))) {
    const path = checkEntry(entry);
    if ((declaredBytes += entry.sizeBytes) > MAX_UNPACKED_BYTES) throw new StreamError(TOO_LARGE);
    let name = "";
    for (const part of path === "" ? [] : path.split("/")) {
      name = name === "" ? part : `${name}/${part}`;
      const next = name === path ? { ...entry, name } : parentDirectory(name);
      const earlier = seen.get(name)?.type;
      if (earlier === DIRECTORY && next.type === DIRECTORY) continue;
      if (earlier !== undefined && earlier !== next.type) {
        throw invalid(`holds ${JSON.stringify(name)} both as a file and as a directory`);
      }
      if ((namesBytes += name.length) > MAX_NAMES_BYTES) throw invalid("holds too many files");
      seen.set(name, { type: next.type, sizeBytes: next.sizeBytes });
      yield next;
    }
  }
  const has = (name: string): boolean => seen.get(name)?.type === FILE && seen.get(name)?.sizeBytes !== 0;
  // k0s leaves any other kind of database out, with only a warning.
  const datastores = [...DATASTORES.keys()].filter((name) => seen.has(name));
  if (datastores.length > 1) throw invalid("holds two datastores");
  if (!datastores.some(has)) throw invalid("holds no datastore: neither etcd nor SQLite");
  const missing = CA_FILES.find((name) => !has(name));
  if (missing !== undefined) throw invalid(`holds no ${missing}`);
}

const parentDirectory = (name: string): Entry => ({
  name,
  type: DIRECTORY,
  mode: 0o755,
  sizeBytes: 0,
  content: { async *[Symbol.asyncIterator]() {} },
});

/** Validates the archive. `error.code` is `backup-changed`, `backup-too-large`, or that of the stream. */
export async function inspectK0sArchive(archive: ByteStream): Promise<Result<K0sSummary, AppError>> {
  let datastore: K0sSummary["datastore"] = "etcd";
  let unpackedBytes = 0;
  try {
    for await (const { name, sizeBytes } of readK0sArchive(archive)) {
      datastore = datastoreOf(name) ?? datastore;
      unpackedBytes += sizeBytes;
    }
    return ok({ datastore, unpackedBytes });
  } catch (thrown) {
    return streamFailure(thrown);
  }
}
