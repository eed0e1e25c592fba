/**
 * Helpers for restore tests: an in-memory machine with the restore API, and backups whose datastore is a line of text.
 */
import { decryptAgeStream } from "../../lib/archive/age.ts";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import type { BackupMetadata } from "../../lib/archive/model.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import { parseDocument } from "../../config/load.ts";
import type { RestoreAnswer, RestoreBody } from "../../api/restore.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import {
  ACCEPTED_BACKUP_PATH,
  createStagedBackupCipher,
  type StagedBackupRange,
} from "../../supervisor/restore/datastore/staged.ts";
import { migrateDatabase } from "../../state/migrate.ts";
import { type NodeStateStore, createStateStore } from "../../state/open.ts";
import { openDatabase } from "../../state/sqlite.ts";
import type { RestoreDependencies, RestoreService } from "../../supervisor/restore/model.ts";
import { createRestoreUploadReceiver } from "../../supervisor/restore/upload.ts";
import type { FakeApiResponse, FakeApi } from "./fake-api.ts";
import type { FakeHost } from "./fake-host.ts";
import { SQLITE_DATASTORE_PATH } from "./fake-k0s/data.ts";
import { firstBootPaths } from "./first-boot.ts";
import {
  packK0sArchive,
  generateBackupKeyPair,
  SAMPLE_BACKUP_CONTENT,
  SAMPLE_BACKUP_FACTS,
  type SampleBackupContent,
  encryptSampleBackup,
} from "./sample-backup.ts";

export const SAMPLE_CLUSTER_CA = "the cluster's CA\n";

export { packK0sArchive, SQLITE_DATASTORE_PATH };

const archiveOf = (datastore: string): Uint8Array =>
  packK0sArchive({
    [datastore]: "as in the backup",
    "pki/ca.crt": SAMPLE_CLUSTER_CA,
    "pki/ca.key": "its key",
    "manifests/site/old.yaml": "of another document",
    "k0s.yaml": "of another machine",
  });

export const SAMPLE_K0S_ARCHIVE = archiveOf("kine-state-backup.db");

/** Places a k0s archive where an accepted upload is stored. */
export function stageSampleArchive(host: FakeHost, archive: Uint8Array = SAMPLE_K0S_ARCHIVE): StagedBackupRange {
  const key = "5".repeat(64);
  host.put(ACCEPTED_BACKUP_PATH, createStagedBackupCipher(key, 0).update(archive));
  return { key, offset: 0, sizeBytes: archive.length };
}

export function serializeTestDatabase(fill: (state: NodeStateStore) => void = () => undefined): Uint8Array {
  const database = openDatabase(":memory:");
  migrateDatabase(database);
  fill(createStateStore(database));
  return database.serialize();
}

/** Creates a decrypted backup, which is what cctl uploads. */
export async function createDecryptedBackup(
  facts: Partial<BackupMetadata> = {},
  content: Partial<SampleBackupContent> = {},
) {
  const { key, recipient } = await generateBackupKeyPair();
  const k0s = facts.datastore === "etcd" ? archiveOf("etcd-snapshot.db") : SAMPLE_K0S_ARCHIVE;
  const sealed = await encryptSampleBackup(
    { ...SAMPLE_BACKUP_FACTS, cluster: { name: "shop", id: computeClusterId(SAMPLE_CLUSTER_CA) }, ...facts },
    { ...SAMPLE_BACKUP_CONTENT, k0s, database: serializeTestDatabase(), ...content },
    [recipient],
  );
  if (!sealed.ok) throw new Error(sealed.error.message);
  return collectStream(decryptAgeStream(streamFromChunks(sealed.value.bytes), key));
}

/** Installs the programs that a restore runs besides k0s. */
export function installRestoreTools(host: FakeHost): void {
  host.programs.set("systemctl", () => "");
  host.programs.set("sqlite3", () => "1\n");
  host.programs.set("sync", (_, fake) => {
    fake.sync();
    return "";
  });
}

export const createTestRestoreService = (
  host: Host,
  state: NodeStateStore,
  more: Partial<RestoreDependencies> = {},
): RestoreService => ({
  host,
  state,
  paths: firstBootPaths,
  version: "1.2.3",
  parse: (text, nowMs) => parseDocument(text, { nowMs }),
  readInventory: async () => ok({ disks: [], arrays: [], unknown: [] }),
  freeBytes: async () => ok(2 ** 30),
  upload: createRestoreUploadReceiver(host),
  emit: (line) => {
    throw new Error(line);
  },
  ...more,
});

/** Uploads a backup and requests a restore, as cctl does. */
export async function uploadAndRestoreBackup(
  { call }: Pick<FakeApi, "call">,
  plain: Uint8Array,
  {
    isDry = false,
    consent,
    ...more
  }: { readonly isDry?: boolean; readonly consent?: string | undefined } & Partial<RestoreBody> = {},
): Promise<FakeApiResponse & { readonly answer: RestoreAnswer }> {
  const half = Math.floor(plain.length / 2);
  await call("PUT", "/v1/restore/backup?offset=0", { bytes: plain.subarray(0, half) });
  await call("PUT", `/v1/restore/backup?offset=${half}`, { bytes: plain.subarray(half) });
  const json = { sha256: sha256Of(plain), ...more };
  const headers = consent === undefined ? {} : { "Corium-Kubernetes": consent };
  const response = await call("POST", `/v1/restore${isDry ? "?dryRun=true" : ""}`, { json, headers });
  return { ...response, answer: response.json as unknown as RestoreAnswer };
}
