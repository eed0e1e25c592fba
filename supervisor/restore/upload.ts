/**
 * Receives a backup that is uploaded for a restore. It was already decrypted with the operator's key, so the node
 * stores it encrypted with a temporary key and only for a short time.
 */
import { createHash, type Hash } from "node:crypto";
import { validateDecryptedBackup } from "../../lib/archive/archive.ts";
import type { RestoreTargetRelease } from "../../lib/archive/compatibility.ts";
import { type ValidatedBackup, MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ByteRange, ByteStream } from "../../lib/core/byte-stream.ts";
import { type NodePaths, RESTORE_UPLOAD_DIRECTORY } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { stagedArchiveInfoPath } from "./datastore/first-boot.ts";
import {
  ACCEPTED_BACKUP_PATH,
  createStagedBackupCipher,
  STAGED_BACKUP_KEY_BYTES,
  readStagedBackupRange,
  PARTIAL_BACKUP_UPLOAD_PATH,
} from "./datastore/staged.ts";

/** An upload is kept long enough for the operator to read the plan and power off the controllers it names. */
const UPLOAD_TTL_MS = 30 * 60_000;
/** This much space stays free, because the running datastore may be on the same filesystem. */
const RESERVE_BYTES = 256 * 1024 * 1024;

export interface RestoreUploadReceiver {
  /** Appends a chunk and returns the total number of bytes received. An offset of 0 starts a new upload. */
  add(offset: number, chunk: Uint8Array): Promise<Result<number, AppError>>;
  whole(sha256: string): Result<UploadedBackup, AppError>;
}

export interface UploadedBackup {
  readonly key: string;
  /** Validates the backup. A successful result is cached, because a restore is planned twice. */
  unpack(reader: RestoreTargetRelease): Promise<Result<ValidatedBackup, AppError>>;
  read(range: ByteRange): ByteStream;
  /** Moves the file to `ACCEPTED_BACKUP_PATH`. From then on the restore is responsible for deleting it. */
  accept(): Promise<Result<void, AppError>>;
}

interface Received {
  readonly key: string;
  readonly hash: Hash;
  sizeBytes: number;
  unpacked?: ValidatedBackup;
}

const uploadMissingFailure = () =>
  fail("upload", "the uploaded backup is no longer on the node: it expired, or another upload replaced it", {
    hint: "run the command again",
  });

export function createRestoreUploadReceiver({ files, large, random }: Host): RestoreUploadReceiver {
  let current: Received | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let last: Promise<unknown> = Promise.resolve();
  /** Serializes all changes to the upload file. */
  const queued = <T>(work: () => Promise<T>): Promise<T> => {
    const result = last.then(work);
    last = result.catch(() => undefined);
    return result;
  };
  const discardUpload = (): Promise<Result<void, AppError>> => {
    current = undefined;
    clearTimeout(timer);
    return files.remove(PARTIAL_BACKUP_UPLOAD_PATH);
  };

  async function write(received: Received, chunk: Uint8Array): Promise<Result<void, AppError>> {
    if (received.sizeBytes + chunk.length > MAX_BACKUP_BYTES) {
      return fail("backup-too-large", `the backup is too large: the limit is ${MAX_BACKUP_BYTES} bytes`);
    }
    const free = await large.freeBytes(RESTORE_UPLOAD_DIRECTORY);
    if (!free.ok) return free;
    if (free.value - chunk.length < RESERVE_BYTES) {
      const [sent, kept] = [received.sizeBytes, RESERVE_BYTES].map(formatSize);
      return fail(
        "no-room",
        `not enough space in ${RESTORE_UPLOAD_DIRECTORY} after receiving ${sent} of the backup; ${kept} must stay free`,
      );
    }
    return large.writeAt(
      PARTIAL_BACKUP_UPLOAD_PATH,
      received.sizeBytes,
      createStagedBackupCipher(received.key, received.sizeBytes).update(chunk),
    );
  }

  async function add(offset: number, chunk: Uint8Array): Promise<Result<number, AppError>> {
    if (offset === 0) {
      const discarded = await discardUpload();
      const created = discarded.ok ? await files.mkdir(RESTORE_UPLOAD_DIRECTORY, { mode: 0o700 }) : discarded;
      if (!created.ok) return created;
      current = {
        key: Buffer.from(random.bytes(STAGED_BACKUP_KEY_BYTES)).toString("hex"),
        hash: createHash("sha256"),
        sizeBytes: 0,
      };
    }
    const received = current;
    if (received?.sizeBytes !== offset) {
      return fail(
        "upload",
        `invalid upload offset ${offset}: the node has received ${received?.sizeBytes ?? 0} bytes of the backup`,
      );
    }
    const written = await write(received, chunk);
    if (!written.ok) {
      await discardUpload();
      return written;
    }
    received.hash.update(chunk);
    received.sizeBytes += chunk.length;
    delete received.unpacked;
    clearTimeout(timer);
    timer = setTimeout(() => void queued(discardUpload), UPLOAD_TTL_MS).unref();
    return ok(received.sizeBytes);
  }

  function toUploadedBackup(received: Received): UploadedBackup {
    const { key, sizeBytes } = received;
    const isCurrent = (): boolean => current === received && received.sizeBytes === sizeBytes;
    const read = (range: ByteRange): ByteStream =>
      readStagedBackupRange(files, PARTIAL_BACKUP_UPLOAD_PATH, { ...range, key });
    return {
      key,
      read,
      async unpack(reader) {
        if (received.unpacked !== undefined) return ok(received.unpacked);
        const unpacked = await validateDecryptedBackup(read({ offset: 0, sizeBytes }), reader);
        if (!isCurrent()) return uploadMissingFailure();
        if (unpacked.ok) received.unpacked = unpacked.value;
        return unpacked;
      },
      accept: () =>
        queued(async () => {
          if (!isCurrent()) return uploadMissingFailure();
          const moved = await files.rename(PARTIAL_BACKUP_UPLOAD_PATH, ACCEPTED_BACKUP_PATH);
          await discardUpload();
          return moved;
        }),
    };
  }

  return {
    add: (offset, chunk) => queued(() => add(offset, chunk)),
    whole: (sha256) =>
      current?.hash.copy().digest("hex") === sha256 ? ok(toUploadedBackup(current)) : uploadMissingFailure(),
  };
}

/**
 * Runs at daemon startup and removes uploads whose key was lost. An upload for a first boot is kept if its key is still
 * in the file in RAM.
 */
export async function removeOrphanedRestoreUploads(
  { files }: Host,
  paths: Pick<NodePaths, "stateDir" | "runDir">,
): Promise<void> {
  await files.remove(PARTIAL_BACKUP_UPLOAD_PATH);
  const archiveInfo = await files.stat(stagedArchiveInfoPath(paths));
  if (archiveInfo.ok && archiveInfo.value === null) await files.remove(ACCEPTED_BACKUP_PATH);
}
