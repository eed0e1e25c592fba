/** The backup on its way to a node. The operator's key has opened it, so it is staged under a key of its own, and not for long. */
import { createHash, type Hash } from "node:crypto";
import { unpackBackup } from "../../lib/archive/archive.ts";
import type { Reader } from "../../lib/archive/judge.ts";
import { type Backup, MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ByteRange, ByteStream } from "../../lib/core/byte-stream.ts";
import { type Paths, RESTORE_UPLOADS } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { givenArchive } from "./datastore/first-boot.ts";
import { ACCEPTED, cipherAt, KEY_BYTES, readStaged, UPLOADING } from "./datastore/staged.ts";

/** Time to read a plan and to switch off what it names. */
const KEPT_MS = 30 * 60_000;
/** The running datastore may be on the same filesystem. */
const RESERVE_BYTES = 256 * 1024 * 1024;

export interface Upload {
  /** At offset 0 it begins again. Returns how much there is now. */
  add(offset: number, chunk: Uint8Array): Promise<Result<number, AppError>>;
  whole(sha256: string): Result<Uploaded, AppError>;
}

export interface Uploaded {
  readonly key: string;
  /** Validates it. A good result is remembered, because a restore is planned twice. */
  unpack(reader: Reader): Promise<Result<Backup, AppError>>;
  read(range: ByteRange): ByteStream;
  /** Moves the file to `ACCEPTED`. From then on the restore has to remove it. */
  accept(): Promise<Result<void, AppError>>;
}

interface Received {
  readonly key: string;
  readonly hash: Hash;
  sizeBytes: number;
  unpacked?: Backup;
}

const notHere = () =>
  fail("upload", "the node does not have this backup: it has forgotten it, or was sent another since", {
    hint: "run the command again",
  });

export function newUpload({ files, large, random }: Host): Upload {
  let current: Received | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let last: Promise<unknown> = Promise.resolve();
  /** Changes to the file are made one at a time. */
  const queued = <T>(work: () => Promise<T>): Promise<T> => {
    const result = last.then(work);
    last = result.catch(() => undefined);
    return result;
  };
  const forget = (): Promise<Result<void, AppError>> => {
    current = undefined;
    clearTimeout(timer);
    return files.remove(UPLOADING);
  };

  async function write(received: Received, chunk: Uint8Array): Promise<Result<void, AppError>> {
    if (received.sizeBytes + chunk.length > MAX_BACKUP_BYTES) {
      return fail("backup-too-large", `a backup has at most ${MAX_BACKUP_BYTES} bytes`);
    }
    const free = await large.freeBytes(RESTORE_UPLOADS);
    if (!free.ok) return free;
    if (free.value - chunk.length < RESERVE_BYTES) {
      const [sent, kept] = [received.sizeBytes, RESERVE_BYTES].map(formatSize);
      return fail(
        "no-room",
        `${RESTORE_UPLOADS} has no space for more than ${sent} of the backup; ${kept} must stay free`,
      );
    }
    return large.writeAt(UPLOADING, received.sizeBytes, cipherAt(received.key, received.sizeBytes).update(chunk));
  }

  async function add(offset: number, chunk: Uint8Array): Promise<Result<number, AppError>> {
    if (offset === 0) {
      const forgotten = await forget();
      const made = forgotten.ok ? await files.mkdir(RESTORE_UPLOADS, { mode: 0o700 }) : forgotten;
      if (!made.ok) return made;
      current = { key: Buffer.from(random.bytes(KEY_BYTES)).toString("hex"), hash: createHash("sha256"), sizeBytes: 0 };
    }
    const received = current;
    if (received?.sizeBytes !== offset) {
      return fail("upload", `the node has ${received?.sizeBytes ?? 0} bytes of a backup, not ${offset}`);
    }
    const written = await write(received, chunk);
    if (!written.ok) {
      await forget();
      return written;
    }
    received.hash.update(chunk);
    received.sizeBytes += chunk.length;
    delete received.unpacked;
    clearTimeout(timer);
    timer = setTimeout(() => void queued(forget), KEPT_MS).unref();
    return ok(received.sizeBytes);
  }

  function uploadedOf(received: Received): Uploaded {
    const { key, sizeBytes } = received;
    const isCurrent = (): boolean => current === received && received.sizeBytes === sizeBytes;
    const read = (range: ByteRange): ByteStream => readStaged(files, UPLOADING, { ...range, key });
    return {
      key,
      read,
      async unpack(reader) {
        if (received.unpacked !== undefined) return ok(received.unpacked);
        const unpacked = await unpackBackup(read({ offset: 0, sizeBytes }), reader);
        if (!isCurrent()) return notHere();
        if (unpacked.ok) received.unpacked = unpacked.value;
        return unpacked;
      },
      accept: () =>
        queued(async () => {
          if (!isCurrent()) return notHere();
          const moved = await files.rename(UPLOADING, ACCEPTED);
          await forget();
          return moved;
        }),
    };
  }

  return {
    add: (offset, chunk) => queued(() => add(offset, chunk)),
    whole: (sha256) => (current?.hash.copy().digest("hex") === sha256 ? ok(uploadedOf(current)) : notHere()),
  };
}

/** At the daemon's start: removes the uploads whose key is lost. A first boot keeps the key of its own in a file in memory. */
export async function removeLostUploads({ files }: Host, paths: Pick<Paths, "stateDir" | "runDir">): Promise<void> {
  await files.remove(UPLOADING);
  const given = await files.stat(givenArchive(paths));
  if (given.ok && given.value === null) await files.remove(ACCEPTED);
}
