/**
 * Saves the data of an etcd member that has no quorum. A member that started without one serves no clients, so `k0s
 * backup` cannot take a snapshot. Such a member commits nothing either, so its database file can be copied instead.
 */
import { createHash } from "node:crypto";
import { createGzip } from "node:zlib";
import { ETCD_DATABASE_PATH, K0S_BACKUP_ARCHIVE_NAME, takeK0sBackup } from "../../k0s/backup.ts";
import { listEtcdMembersWithIds } from "../../k0s/cluster/peer-url.ts";
import { isMajorityUp, probeEtcdVoters } from "../../k0s/cluster/quorum.ts";
import { K0S_CONFIG_PATH, K0S_DATA_DIR } from "../../k0s/paths.ts";
import { readK0sStatus } from "../../k0s/service/control.ts";
import type { BackupMetadata } from "../../lib/archive/model.ts";
import { pipeThroughZlib, streamFromChunks, tapStream } from "../../lib/archive/stream.ts";
import { type TarEntry, writeTar } from "../../lib/archive/tar-stream.ts";
import { TAR_TYPE_DIRECTORY, TAR_TYPE_FILE } from "../../lib/archive/tar.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { type ByteStream, StreamError, unwrapOrThrowStreamError } from "../../lib/core/byte-stream.ts";
import type { Files, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";

const SHA256_BYTES = 32;
/** etcd writes to its database, and k0s to its certificates, for a moment at each start. */
const COPY_RETRIES = { intervalMs: 5_000, maxAttempts: 4 };

/** Returns the controllers that this node's etcd knows if too few of them respond for a quorum, or else undefined. */
export async function listControllersIfQuorumLost(host: Host): Promise<BackupMetadata["controllers"] | undefined> {
  const voters = await probeEtcdVoters(host);
  if (!voters.ok || isMajorityUp(voters.value)) return undefined;
  return voters.value.map(({ name, address, isSelf }) => ({ name, address, isSelf }));
}

/** Like `takeK0sBackup`, writes k0s's archive into a staging directory and returns its path. */
export async function takeBackupWithoutQuorum(host: Host, directory: string): Promise<Result<string, AppError>> {
  const isServing = (await readK0sStatus(host)).ok && (await listEtcdMembersWithIds(host)).ok;
  if (isServing) return takeK0sBackup(host, directory);
  const created = await host.files.mkdir(directory, { mode: 0o700 });
  if (!created.ok) return created;
  const path = `${directory}/${K0S_BACKUP_ARCHIVE_NAME}`;
  const pack = (): ByteStream => pipeThroughZlib(writeTar(listEntries(host.files), host.clock.nowMs()), createGzip());
  const written = await pollUntil(
    host.clock,
    COPY_RETRIES,
    () => host.files.write(path, pack(), { mode: 0o600 }),
    (result) => result.ok,
  );
  return written.ok ? ok(path) : written;
}

async function* listEntries(files: Files): AsyncIterable<TarEntry> {
  const sizeBytes = unwrapOrThrowStreamError(await files.stat(ETCD_DATABASE_PATH))?.sizeBytes ?? 0;
  if (sizeBytes === 0) throw new StreamError(appError("k0s-backup", `${ETCD_DATABASE_PATH} is missing or empty`));
  const content = readDatabaseAsSnapshot(files, sizeBytes);
  yield { name: "etcd-snapshot.db", type: TAR_TYPE_FILE, mode: 0o600, sizeBytes: sizeBytes + SHA256_BYTES, content };
  for (const name of ["pki", "manifests"]) yield* listTree(files, `${K0S_DATA_DIR}/${name}`, name);
  yield* listTree(files, K0S_CONFIG_PATH, "k0s.yaml");
}

/**
 * A snapshot is the database followed by its digest. Every commit changes the file, so if a second read gives the same
 * digest, the copy does not mix two states.
 */
async function* readDatabaseAsSnapshot(files: Files, sizeBytes: number): ByteStream {
  const [copied, reread] = [createHash("sha256"), createHash("sha256")];
  yield* tapStream(files.readChunks(ETCD_DATABASE_PATH, { offset: 0, sizeBytes }), (chunk) => copied.update(chunk));
  for await (const chunk of files.readChunks(ETCD_DATABASE_PATH)) reread.update(chunk);
  const digest = copied.digest();
  if (!digest.equals(reread.digest())) {
    const hint = "etcd may have quorum again; check `cctl status NODE`, then try again";
    throw new StreamError(appError("k0s-backup", "etcd's database changed while it was being copied", { hint }));
  }
  yield digest;
}

async function* listTree(files: Files, path: string, name: string): AsyncIterable<TarEntry> {
  const stat = unwrapOrThrowStreamError(await files.stat(path));
  if (stat?.kind === "file") {
    yield { name, type: TAR_TYPE_FILE, mode: stat.mode, sizeBytes: stat.sizeBytes, content: files.readChunks(path) };
  } else if (stat?.kind === "directory") {
    yield { name, type: TAR_TYPE_DIRECTORY, mode: stat.mode, sizeBytes: 0, content: streamFromChunks() };
    for (const child of unwrapOrThrowStreamError(await files.list(path)))
      yield* listTree(files, `${path}/${child}`, `${name}/${child}`);
  }
}
