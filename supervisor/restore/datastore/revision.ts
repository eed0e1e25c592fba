/**
 * Raises the revision of a backup's datastore above any that the cluster has reached since. `k0s restore` keeps the backup's
 * revision. Programs that outlive the restore, such as a worker's kubelet, kube-proxy and CNI, would then wait for later
 * revisions and silently miss changes. After a jump forward, the API server tells them to list everything again.
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import { datastoreKindForEntry } from "../../../lib/archive/k0s-archive.ts";
import type { TarEntry } from "../../../lib/archive/tar-stream.ts";
import { K0S_RESTORE_STAGING_DIRECTORY } from "../../../k0s/paths.ts";
import { describeK0sFailure } from "../../../k0s/service/control.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type ByteStream, unwrapOrThrowStreamError } from "../../../lib/core/byte-stream.ts";
import { parseJson } from "../../../lib/core/json.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";

const WORK_DIR = `${K0S_RESTORE_STAGING_DIRECTORY}/revision`;
const COPY = `${WORK_DIR}/datastore`;
const ETCD_DATA = `${WORK_DIR}/etcd`;
const TIMEOUT_MS = 10 * 60_000;
const SHA256_BYTES = 32;

/**
 * The new revision is derived from the clock, because a fixed step would move it backwards if the same backup were
 * restored twice. No cluster sustains this many writes per millisecond, and the result is still an exact JSON number.
 */
const REVISIONS_PER_MS = 10;
/** The minimum increase of the revision, which applies if the clock is behind. */
const MIN_STEP = 1_000_000_000;

const snapshotStatus = z.object({ revision: z.int().nonnegative() });

type Datastore = Pick<TarEntry, "sizeBytes" | "content">;

export interface DatastoreRevisionDependencies {
  readonly host: Host;
  readonly warn: (message: string) => void;
}

/**
 * Yields the entry: a datastore with its revision raised, and anything else unchanged. If a tool fails, the datastore is
 * yielded unchanged with a warning, because a restore that needs reboots is better than none.
 */
export async function* raiseRevisionInDatastoreEntry(
  entry: TarEntry,
  { host, warn }: DatastoreRevisionDependencies,
): AsyncIterable<TarEntry> {
  const kind = datastoreKindForEntry(entry.name);
  if (kind === undefined) return yield entry;
  unwrapOrThrowStreamError(await host.files.mkdir(WORK_DIR, { mode: 0o700 }));
  await writeCopy(host, entry.content);
  const raise = kind === "etcd" ? raiseEtcd : raiseKine;
  const raised = await raise(host, host.clock.nowMs() * REVISIONS_PER_MS);
  if (!raised.ok) {
    warn(
      `failed to raise the datastore's revision (${raised.error.message}); reboot each worker, or its pods can miss changes in the cluster`,
    );
  }
  yield { ...entry, ...(raised.ok ? raised.value : await readFile(host, COPY)) };
  // k0s has its own copy now and will make a second one, so this one must not take up space.
  unwrapOrThrowStreamError(await host.files.remove(WORK_DIR, { recursive: true }));
}

async function raiseEtcd(host: Host, revision: number): Promise<Result<Datastore, AppError>> {
  const printed = await run(host, ["etcdctl", "snapshot", "status", COPY, "--write-out=json"]);
  if (!printed.ok) return printed;
  const status = snapshotStatus.safeParse(parseJson(printed.value));
  if (!status.success) return fail("revision", "etcdctl printed no revision");
  const step = Math.max(revision - status.data.revision, MIN_STEP);
  const flags = [`--data-dir=${ETCD_DATA}`, `--bump-revision=${step}`, "--mark-compacted"];
  const restored = await run(host, ["etcdctl", "snapshot", "restore", COPY, ...flags]);
  if (!restored.ok) return restored;
  unwrapOrThrowStreamError(await host.files.remove(COPY));
  // Only the database is taken, because k0s writes the member's name and address itself. A snapshot ends with its digest.
  const { sizeBytes, content } = await readFile(host, `${ETCD_DATA}/member/snap/db`);
  return ok({ sizeBytes: sizeBytes + SHA256_BYTES, content: withDigest(content) });
}

/** kine's revision is its highest row ID. The row `compact_rev_key` records up to which revision it has compacted. */
async function raiseKine(host: Host, revision: number): Promise<Result<Datastore, AppError>> {
  const next = `(SELECT max(${revision}, max(id) + ${MIN_STEP}) FROM kine)`;
  const row = "(SELECT max(id) FROM kine WHERE name = 'compact_rev_key')";
  const sql = `UPDATE kine SET id = ${next}, prev_revision = ${next} WHERE id = ${row}; SELECT changes();`;
  // The copy is temporary, so SQLite need not wait for the disk.
  const printed = await run(host, ["sqlite3", "-safe", "-bail", COPY, `PRAGMA synchronous = OFF; ${sql}`]);
  if (!printed.ok) return printed;
  if (printed.value.trim() !== "1") return fail("revision", "the database has no row compact_rev_key");
  return ok(await readFile(host, COPY));
}

async function run(host: Host, argv: readonly [string, ...string[]]): Promise<Result<string, AppError>> {
  const result = await host.exec({ argv, timeoutMs: TIMEOUT_MS });
  return result.exitCode === 0 ? ok(result.stdout) : fail("revision", `${argv[0]}: ${describeK0sFailure(result)}`);
}

async function writeCopy(host: Host, content: ByteStream): Promise<void> {
  let offset = 0;
  for await (const chunk of content) {
    unwrapOrThrowStreamError(await host.large.writeAt(COPY, offset, chunk));
    offset += chunk.length;
  }
}

async function readFile(host: Host, path: string): Promise<Datastore> {
  const sizeBytes = unwrapOrThrowStreamError(await host.files.stat(path))?.sizeBytes ?? 0;
  return { sizeBytes, content: host.files.readChunks(path, { offset: 0, sizeBytes }) };
}

async function* withDigest(content: ByteStream): ByteStream {
  const hash = createHash("sha256");
  for await (const chunk of content) {
    hash.update(chunk);
    yield chunk;
  }
  yield hash.digest();
}
