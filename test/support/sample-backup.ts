/** A synthetic backup, for tests of the code that opens and restores backups. */
import { gzipSync } from "node:zlib";
import { decrypt, makeIdentity, type Opener, recipientsOf } from "../../lib/archive/age.ts";
import { openBackup, payloadOf, sealBackup } from "../../lib/archive/archive.ts";
import type { Reader } from "../../lib/archive/judge.ts";
import type { BackupContent, BackupFacts, Manifest } from "../../lib/archive/model.ts";
import { collect, streamOf } from "../../lib/archive/stream.ts";
import { packTar } from "../../lib/archive/tar.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ByteRange } from "../../lib/core/byte-stream.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";

/** The content of a backup that is small enough to hold in memory. */
export type SampleContent = Omit<BackupContent, "k0s" | "database"> & Readonly<Record<"k0s" | "database", Uint8Array>>;

export const k0sArchive = (files: Readonly<Record<string, string | Uint8Array>>): Uint8Array =>
  gzipSync(
    packTar(
      Object.entries(files).map(([name, content]) => ({ name, mode: 0o600, content: Buffer.from(content) })),
      0,
    ),
  );

export const SAMPLE_FACTS: BackupFacts = {
  release: "0.1.0-dev",
  k0sVersion: "v1.36.3+k0s.2",
  stateSchema: 4,
  at: "2026-03-01T01:30:00.000Z",
  hostname: "n1",
  machineId: "0123456789abcdef0123456789abcdef",
  role: "single",
  cluster: { name: "shop", id: "c".repeat(64) },
  datastore: "sqlite",
  addresses: { apiAddress: "192.0.2.11" },
  controllers: [{ name: "n1", address: "192.0.2.11", isSelf: true }],
  nodes: ["n1"],
};

export const SAMPLE_CONTENT: SampleContent = {
  k0s: k0sArchive({ "kine-state-backup.db": "data", "pki/ca.crt": "the CA", "pki/ca.key": "its key" }),
  database: Buffer.from("not a database"),
  document: "role: single\n",
  files: [{ path: "/etc/corium/secrets/registry", mode: 0o600, content: Buffer.from("hunter2") }],
};

/** Runs `sealBackup` and collects the result in memory. */
export async function sealSample(facts: BackupFacts, content: SampleContent, recipients: readonly string[]) {
  const payloads = { k0s: payloadOf(content.k0s), database: payloadOf(content.database) };
  const sealed = await sealBackup(facts, { ...content, ...payloads }, recipients);
  return sealed.ok ? ok({ ...sealed.value, bytes: await collect(sealed.value.chunks) }) : sealed;
}

/** Runs `openBackup` on bytes in memory. */
export async function openSample(
  { name, bytes }: { readonly name: string; readonly bytes: Uint8Array },
  opener: Opener,
  reader?: Reader,
): Promise<Result<SampleContent & { readonly manifest: Manifest }, AppError>> {
  const opened = await openBackup({ name, chunks: streamOf(bytes) }, opener, reader);
  if (!opened.ok) return opened;
  const plain = await collect(decrypt(streamOf(bytes), opener));
  const part = ({ offset, sizeBytes }: ByteRange): Uint8Array => plain.subarray(offset, offset + sizeBytes);
  return ok({ ...opened.value, k0s: part(opened.value.k0s), database: part(opened.value.database) });
}

export async function operatorKey(): Promise<{ readonly key: Secret; readonly recipient: string }> {
  const key = await makeIdentity();
  const recipients = await recipientsOf(key);
  if (!recipients.ok || recipients.value[0] === undefined) throw new Error("a new key has no recipient");
  return { key, recipient: recipients.value[0] };
}
