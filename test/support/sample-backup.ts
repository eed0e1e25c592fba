/** A synthetic backup, for tests of the code that opens and restores backups. */
import { gzipSync } from "node:zlib";
import {
  decryptAgeStream,
  generateAgeIdentity,
  type AgeDecryptionKey,
  deriveAgeRecipients,
} from "../../lib/archive/age.ts";
import { decryptAndValidateBackup, payloadFromBytes, createEncryptedBackup } from "../../lib/archive/archive.ts";
import type { RestoreTargetRelease } from "../../lib/archive/compatibility.ts";
import type { BackupContent, BackupMetadata, BackupManifest } from "../../lib/archive/model.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import { packTar } from "../../lib/archive/tar.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ByteRange } from "../../lib/core/byte-stream.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";

/** The content of a backup that is small enough to hold in memory. */
export type SampleBackupContent = Omit<BackupContent, "k0s" | "database"> &
  Readonly<Record<"k0s" | "database", Uint8Array>>;

export const packK0sArchive = (files: Readonly<Record<string, string | Uint8Array>>): Uint8Array =>
  gzipSync(
    packTar(
      Object.entries(files).map(([name, content]) => ({ name, mode: 0o600, content: Buffer.from(content) })),
      0,
    ),
  );

export const SAMPLE_BACKUP_FACTS: BackupMetadata = {
  release: "0.1.0-dev",
  k0sVersion: "v1.36.3+k0s.2",
  stateSchema: 4,
  at: "2026-03-01T01:30:00.000Z",
  hostname: "n1",
  machineId: "0123456789abcdef0123456789abcdef",
  role: "single",
  cluster: { name: "shop", id: "c".repeat(64) },
  datastore: "sqlite",
  inherited: {},
  addresses: { apiAddress: "192.0.2.11" },
  controllers: [{ name: "n1", address: "192.0.2.11", isSelf: true }],
  nodes: ["n1"],
};

export const SAMPLE_BACKUP_CONTENT: SampleBackupContent = {
  k0s: packK0sArchive({ "kine-state-backup.db": "data", "pki/ca.crt": "the CA", "pki/ca.key": "its key" }),
  database: Buffer.from("not a database"),
  document: "role: single\n",
  files: [{ path: "/etc/corium/secrets/registry", mode: 0o600, content: Buffer.from("hunter2") }],
};

/** Runs `createEncryptedBackup` and collects the result in memory. */
export async function encryptSampleBackup(
  facts: BackupMetadata,
  content: SampleBackupContent,
  recipients: readonly string[],
) {
  const payloads = { k0s: payloadFromBytes(content.k0s), database: payloadFromBytes(content.database) };
  const sealed = await createEncryptedBackup(facts, { ...content, ...payloads }, recipients);
  return sealed.ok ? ok({ ...sealed.value, bytes: await collectStream(sealed.value.chunks) }) : sealed;
}

/** Runs `decryptAndValidateBackup` on bytes in memory. */
export async function decryptSampleBackup(
  { name, bytes }: { readonly name: string; readonly bytes: Uint8Array },
  opener: AgeDecryptionKey,
  reader?: RestoreTargetRelease,
): Promise<Result<SampleBackupContent & { readonly manifest: BackupManifest }, AppError>> {
  const opened = await decryptAndValidateBackup({ name, chunks: streamFromChunks(bytes) }, opener, reader);
  if (!opened.ok) return opened;
  const plain = await collectStream(decryptAgeStream(streamFromChunks(bytes), opener));
  const part = ({ offset, sizeBytes }: ByteRange): Uint8Array => plain.subarray(offset, offset + sizeBytes);
  return ok({ ...opened.value, k0s: part(opened.value.k0s), database: part(opened.value.database) });
}

export async function generateBackupKeyPair(): Promise<{ readonly key: Secret; readonly recipient: string }> {
  const key = await generateAgeIdentity();
  const recipients = await deriveAgeRecipients(key);
  if (!recipients.ok || recipients.value[0] === undefined) throw new Error("a new key has no recipient");
  return { key, recipient: recipients.value[0] };
}
