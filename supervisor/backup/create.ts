/**
 * Creates one backup: collects and encrypts the content, then writes it to each destination and reads it back to verify
 * it. Older backups are deleted only after that.
 */
import { createHash } from "node:crypto";
import type { AgeDecryptionKey } from "../../lib/archive/age.ts";
import { createEncryptedBackup, verifyStoredBackup } from "../../lib/archive/archive.ts";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import type { BackupContent, BackupMetadata } from "../../lib/archive/model.ts";
import { findBackupsToPrune, nameNextBackup } from "../../lib/archive/order.ts";
import { isRetentionPaused } from "../node/clock-problem.ts";
import { tapStream } from "../../lib/archive/stream.ts";
import { usableAgeRecipients } from "../../config/values/age-key.ts";
import type { Document } from "../../config/document.ts";
import { listDocumentMountPoints } from "../../config/storage/mount-points.ts";
import {
  type DatastoreKind,
  K0S_BACKUP_ARCHIVE_NAME,
  estimateDatastoreBytes,
  removeK0sBackupStaging,
  k0sBackupStagingDirectory,
} from "../../k0s/backup.ts";
import { listUnmanagedPatchFiles } from "../../k0s/patch-files.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { type AppError, appError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { RereadablePayload } from "../../lib/core/byte-stream.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { readDataGeneration } from "../../state/restored.ts";
import type { OperationHandle } from "../../state/runner.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { findBackupFence } from "../node/lifecycle/fence-file.ts";
import { findFormerBackupDirectory, moveFormerBackupsOrWarn } from "./former-directory.ts";
import { collectBackupContent, type PreBackupMetadata } from "./gather.ts";
import { checkBackupStagingSpace } from "./check-space.ts";
import {
  ON_DEMAND_BACKUP_DIR,
  ON_DEMAND_BACKUPS_TO_KEEP,
  type BackupOptions,
  type BackupDependencies,
  NO_BACKUP_KEY_ERROR,
  type BackupDestination,
} from "./model.ts";
import {
  createDirectoryBackupDestination,
  createOnDemandBackupDestination,
  createScheduledBackupDestinations,
} from "./destinations.ts";
import { recordBackupFailure, recordBackupSuccess } from "./records.ts";
import { readReserveBytesAt } from "../space/filesystems.ts";

export interface BackupPlan {
  readonly name: string;
  readonly source: PreBackupMetadata;
  readonly recipients: readonly string[];
  readonly places: readonly BackupDestination[];
  readonly datastore: DatastoreKind;
  /** The directory that holds plaintext while the backup is being created. */
  readonly staging: string;
  readonly keep: number;
  readonly isScheduled: boolean;
  readonly acceptsLostQuorum: boolean;
}

export interface CreatedBackup {
  readonly name: string;
  readonly sizeBytes: number;
  readonly places: readonly string[];
  readonly notRunning?: readonly string[];
  readonly unmanagedFiles?: readonly string[];
}

const COLLECT_STEP = { id: "backup:gather", title: "save k0s's datastore and the node's state" };
const ENCRYPT_STEP = { id: "backup:seal", title: "encrypt the backup" };
const storeStep = ({ name }: BackupDestination) => ({
  id: `backup:store:${name}`,
  title: `write the backup to ${name} and verify it`,
});

export const listBackupSteps = ({ places }: BackupPlan) => [COLLECT_STEP, ENCRYPT_STEP, ...places.map(storeStep)];

/**
 * Creates a backup as part of an operation that the caller has started, such as an upgrade. It adds its steps to that
 * operation and does not finish it. An error code from `planBackup` means that no backup was attempted.
 */
export async function createBackupWithinOperation(
  ports: BackupDependencies,
  run: Pick<OperationHandle, "step">,
  options: BackupOptions,
): Promise<Result<CreatedBackup, AppError>> {
  const plan = await planBackup(ports, options);
  return plan.ok ? executeBackupPlan(ports, run, plan.value) : plan;
}

/**
 * Plans a backup without changing anything. `error.code` is `not-in-service`, `not-a-controller`, `fenced`,
 * `not-scheduled`, `no-recipients`, or the code of a file error.
 */
export async function planBackup(
  ports: BackupDependencies,
  options: BackupOptions,
): Promise<Result<BackupPlan, AppError>> {
  const { host, state } = ports;
  const { isScheduled } = options;
  const [baseline, document] = [state.baseline.get(), createCurrentDocumentReader(state)()?.document];
  if (baseline === undefined || document?.role === undefined) {
    return fail("not-in-service", "this node is not in a cluster yet");
  }
  const { role, backup } = document;
  if (role === "worker")
    return fail("not-a-controller", "a worker has no control plane to back up; run the backup on a controller");
  const fence = await findBackupFence(ports);
  if (fence !== undefined) return err(fence);
  if (isScheduled && backup === undefined) {
    return fail("not-scheduled", "scheduled backups are not enabled in the document", {
      hint: "add a backup block to the document, or remove its enabled: false",
    });
  }
  const recipients = usableAgeRecipients([...(backup?.recipients ?? []), ...(options.recipients ?? [])]);
  if (recipients.length === 0) return err({ code: "no-recipients", ...NO_BACKUP_KEY_ERROR });
  const caCertificate = await host.files.readText(`${K0S_DATA_DIR}/pki/ca.crt`, { maxBytes: 64 * 1024 });
  if (!caCertificate.ok) return caCertificate;
  const cluster = { name: document.cluster.name, id: computeClusterId(caCertificate.value) };
  const datastore = document.storage.type;
  const places = isScheduled
    ? createScheduledBackupDestinations(ports, document)
    : [createOnDemandBackupDestination(ports, document)];
  const existing = await listEarlierBackups(ports, document, places);
  const at = new Date(host.clock.nowMs()).toISOString();
  const { generation, dataSinceMs } = readDataGeneration(state.meta);
  const unmanagedFiles = listUnmanagedPatchFiles(document.k0s.patch);
  return ok({
    name: nameNextBackup(existing, { hostname: baseline.hostname, clusterId: cluster.id, at }, generation),
    source: { at, role, cluster, dataSinceMs, baseline, ...(unmanagedFiles.length > 0 && { unmanagedFiles }) },
    recipients,
    datastore,
    staging: k0sBackupStagingDirectory(datastore, listDocumentMountPoints(document)),
    places,
    keep:
      backup !== undefined && (isScheduled || backup.path === ON_DEMAND_BACKUP_DIR)
        ? backup.keep
        : ON_DEMAND_BACKUPS_TO_KEEP,
    isScheduled,
    acceptsLostQuorum: options.acceptsLostQuorum === true && datastore === "etcd",
  });
}

/**
 * Lists the backups that the new one must follow: those in its own destinations and in the node's directories. An
 * on-demand backup therefore never waits for the network. A destination that cannot be listed does not prevent the
 * backup, because retention spares every backup with a higher sequence number.
 */
async function listEarlierBackups(
  ports: BackupDependencies,
  document: Document,
  places: readonly BackupDestination[],
): Promise<readonly { readonly name: string }[]> {
  const directories = [ON_DEMAND_BACKUP_DIR, ...(document.backup === undefined ? [] : [document.backup.path])]
    .filter((directory) => !places.some(({ name }) => name === directory))
    .map((directory) => createDirectoryBackupDestination(ports, document, directory));
  const former = await findFormerBackupDirectory(ports, document);
  const listed = await Promise.all([...places, ...directories, ...former].map((destination) => destination.list()));
  return listed.flatMap((each) => (each.ok ? each.value : []));
}

export async function executeBackupPlan(
  ports: BackupDependencies,
  run: Pick<OperationHandle, "step">,
  plan: BackupPlan,
): Promise<Result<CreatedBackup, AppError>> {
  if (plan.isScheduled) await moveFormerBackupsOrWarn(ports);
  const created = await createAndCleanUp(ports, run, plan);
  if (!plan.isScheduled) return created;
  if (created.ok) {
    const { places: _, ...backup } = created.value;
    recordBackupSuccess(ports.state, { ...backup, at: plan.source.at });
  } else recordBackupFailure(ports.state, ports.host.clock.nowMs(), formatErrorOnOneLine(created.error));
  return created;
}

async function createAndCleanUp(
  ports: BackupDependencies,
  run: Pick<OperationHandle, "step">,
  plan: BackupPlan,
): Promise<Result<CreatedBackup, AppError>> {
  const created = await encryptAndStore(ports, run, plan).catch(async (thrown: unknown) => {
    await removeK0sBackupStaging(ports.host, plan.staging);
    throw thrown;
  });
  const removed = await removeK0sBackupStaging(ports.host, plan.staging);
  if (removed.ok || !created.ok) return created;
  return fail("backup-folder", `failed to remove ${plan.staging}, which holds the cluster's keys`, {
    cause: removed.error,
  });
}

/** Removes files left by an interrupted backup and checks the free space. */
async function prepareStaging(
  { host }: BackupDependencies,
  { staging, datastore }: BackupPlan,
): Promise<Result<void, AppError>> {
  const removed = await removeK0sBackupStaging(host, staging);
  const datastoreBytes = removed.ok ? await estimateDatastoreBytes(host, datastore) : removed;
  if (!datastoreBytes.ok) return datastoreBytes;
  const parent = staging.slice(0, staging.lastIndexOf("/"));
  const [size, free] = [await host.large.sizeBytes(parent), await host.large.freeBytes(parent)];
  if (!size.ok) return size;
  if (!free.ok) return free;
  const filesystem = {
    sizeBytes: size.value,
    freeBytes: free.value,
    heldBytes: await readReserveBytesAt(host, parent),
  };
  return checkBackupStagingSpace(parent, datastoreBytes.value, filesystem);
}

type EncryptedFile = RereadablePayload & { readonly opener: AgeDecryptionKey };

/**
 * Encrypts the backup once, into a file that is then copied to every destination. The k0s archive is deleted afterwards
 * to free its space.
 */
async function encryptToFile(
  { host: { files } }: BackupDependencies,
  { staging, recipients }: BackupPlan,
  { facts, content }: { readonly facts: BackupMetadata; readonly content: BackupContent },
): Promise<Result<EncryptedFile, AppError>> {
  const encrypted = await createEncryptedBackup(facts, content, recipients);
  if (!encrypted.ok) return encrypted;
  const { sizeBytes, chunks, opener } = encrypted.value;
  const [path, hash] = [`${staging}/backup.tar.age`, createHash("sha256")];
  const written = await files.write(
    path,
    tapStream(chunks, (chunk) => hash.update(chunk)),
    { mode: 0o600 },
  );
  const removed = written.ok ? await files.remove(`${staging}/${K0S_BACKUP_ARCHIVE_NAME}`) : written;
  return removed.ok
    ? ok({ sizeBytes, opener, sha256: hash.digest("hex"), read: () => files.readChunks(path) })
    : removed;
}

async function encryptAndStore(
  ports: BackupDependencies,
  run: Pick<OperationHandle, "step">,
  plan: BackupPlan,
): Promise<Result<CreatedBackup, AppError>> {
  const collected = await run.step(COLLECT_STEP, async () => {
    const prepared = await prepareStaging(ports, plan);
    return prepared.ok ? collectBackupContent(ports, plan.source, plan) : prepared;
  });
  if (!collected.ok) return collected;
  const encrypted = await run.step(ENCRYPT_STEP, () => encryptToFile(ports, plan, collected.value));
  if (!encrypted.ok) return encrypted;
  // A failure at one destination does not stop the backup from being written to the others.
  const failures: AppError[] = [];
  for (const destination of plan.places) {
    const stored = await run.step(storeStep(destination), () =>
      storeAndVerify(ports, destination, plan, encrypted.value),
    );
    if (!stored.ok) failures.push(appError(stored.error.code, destination.name, { cause: stored.error }));
  }
  const [first, ...more] = failures;
  if (first !== undefined) return err({ ...first, details: more.map(formatErrorOnOneLine) });
  const { notRunning, unmanagedFiles } = collected.value.facts;
  const places = plan.places.map(({ name }) => name);
  return ok({
    name: plan.name,
    sizeBytes: encrypted.value.sizeBytes,
    places,
    ...(notRunning && { notRunning }),
    ...(unmanagedFiles && { unmanagedFiles }),
  });
}

/** These error codes mean that the stored backup is corrupt. Any other code means that it could not be read. */
const CORRUPTION_CODES = ["backup-foreign", "backup-cut", "backup-changed", "backup-key", "backup-too-large"];

async function storeAndVerify(
  ports: BackupDependencies,
  destination: BackupDestination,
  plan: BackupPlan,
  encrypted: EncryptedFile,
): Promise<Result<void, AppError>> {
  const { name } = plan;
  const put = await destination.put(name, encrypted);
  if (!put.ok) return put;
  const chunks = destination.get(name, encrypted.sizeBytes);
  const verified = await verifyStoredBackup({ name: "the stored backup", chunks }, encrypted.opener);
  if (!verified.ok) {
    if (!CORRUPTION_CODES.includes(verified.error.code)) {
      return fail("backup-unread", "the backup was written but could not be read back for verification", {
        cause: verified.error,
      });
    }
    // Delete the corrupt copy, or retention would count it and drop a good backup instead.
    await destination.remove(name);
    return fail(verified.error.code, verified.error.message);
  }
  if (await isRetentionPaused(ports)) return ok(undefined);
  const pruned = await deleteExpiredBackups(destination, plan);
  return pruned.ok
    ? pruned
    : fail("backup-retention", "the backup succeeded, but deleting older backups failed", { cause: pruned.error });
}

async function deleteExpiredBackups(
  destination: BackupDestination,
  { name: verifiedName, keep, source }: BackupPlan,
): Promise<Result<void, AppError>> {
  const listed = await destination.list();
  if (!listed.ok) return listed;
  for (const name of findBackupsToPrune(listed.value, verifiedName, keep, source.dataSinceMs)) {
    const removed = await destination.remove(name);
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}
