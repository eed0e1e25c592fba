/** Collects the content of a backup and the metadata that describes the node. */
import { createHash } from "node:crypto";
import { inspectK0sArchive } from "../../lib/archive/k0s-archive.ts";
import type { BackupContent, BackupMetadata, BackedUpNodeFile } from "../../lib/archive/model.ts";
import { drainStream, tapStream } from "../../lib/archive/stream.ts";
import { takeK0sBackup } from "../../k0s/backup.ts";
import { readEtcdMembers } from "../../k0s/cluster/query.ts";
import { findOwnEtcdMember, hostOfPeerUrl } from "../../k0s/cluster/members.ts";
import { isUnitActiveOrStarting, k0sServiceName, readK0sVersion } from "../../k0s/service/control.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type ByteStream, type RereadablePayload, streamErrorToResult } from "../../lib/core/byte-stream.ts";
import type { Files, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isTemporaryFileName } from "../../lib/core/temporary.ts";
import { findDefaultRouteAddress } from "../../provision/machine/addresses.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { MIGRATIONS } from "../../state/migrations/list.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import { isSqliteError } from "../../state/sqlite.ts";
import { readClusterStateForBackup } from "./cluster-facts.ts";
import type { BackupDependencies } from "./model.ts";
import { listControllersIfQuorumLost, takeBackupWithoutQuorum } from "./without-quorum.ts";
import { listClusterVolumes } from "../../k0s/volumes/persistent-volumes.ts";
import { readPredecessorNames } from "../../state/volume-restore.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { mayHoldEncryptedSecrets } from "../../k0s/secret-encryption/marker.ts";

/** The backup metadata that is known before `k0s backup` runs. */
export type PreBackupMetadata = Pick<BackupMetadata, "at" | "role" | "cluster" | "dataSinceMs" | "unmanagedFiles"> & {
  readonly baseline: AppliedConfigBaseline;
};

type CollectResult = Result<{ readonly facts: BackupMetadata; readonly content: BackupContent }, AppError>;

const KEY_DIRECTORIES = ["api", "luks", "ssh"];
/** This limit keeps the manifest small. Without the list, a restore brings back every volume that has a copy. */
const MAX_LISTED_VOLUMES = 20_000;
const MAX_FILE_BYTES = 16 * 1024 * 1024;

/**
 * Collects everything that goes into a backup. The k0s archive and the database snapshot are written as files in
 * `staging`.
 */
export async function collectBackupContent(
  ports: BackupDependencies,
  { baseline, ...metadata }: PreBackupMetadata,
  { staging, acceptsLostQuorum }: { readonly staging: string; readonly acceptsLostQuorum: boolean },
): Promise<CollectResult> {
  const { host, paths, version } = ports;
  const withoutQuorum = acceptsLostQuorum ? await listControllersIfQuorumLost(host) : undefined;
  const path = await (withoutQuorum ? takeBackupWithoutQuorum : takeK0sBackup)(host, staging);
  if (!path.ok) return (await explainStoppedK0s(host)) ?? path;
  const k0s = await hashWhileReading(host.files, path.value, inspectK0sArchive);
  if (!k0s.ok) return k0s.error.code === "backup-changed" ? fail("k0s-backup", k0s.error.message) : k0s;
  const [archive, { datastore }] = k0s.value;
  const database = await snapshotDatabase(ports, `${staging}/corium.db`);
  if (!database.ok) return database;
  const files: BackedUpNodeFile[] = [];
  const trees = KEY_DIRECTORIES.map((name) => `${paths.stateDir}/${name}`).map((path) => [path, path] as const);
  for (const [from, as] of [[paths.keptEtc, "/etc"] as const, ...trees]) {
    const read = await readTree(host.files, from, as);
    if (!read.ok) return read;
    files.push(...read.value);
  }
  const k0sVersion = await readK0sVersion(host);
  if (!k0sVersion.ok) return k0sVersion;
  const controllers = withoutQuorum ? ok(withoutQuorum) : await readControllers(ports, baseline, datastore);
  if (!controllers.ok) return controllers;
  const { hostname, machineId, addresses } = baseline;
  const document = createCurrentDocumentReader(ports.state)()?.document;
  return ok({
    facts: {
      release: version,
      k0sVersion: k0sVersion.value,
      stateSchema: Math.max(...MIGRATIONS.map(({ number }) => number)),
      ...metadata,
      hostname,
      machineId,
      datastore,
      ...((await mayHoldEncryptedSecrets(host.files, document)) && { encryptedSecrets: true }),
      inherited: ports.state.baseline.inherited(),
      addresses,
      controllers: controllers.value,
      ...(withoutQuorum ? { withoutQuorum: true } : await readClusterStateForBackup(host)),
      ...(withoutQuorum ? {} : await readVolumeFacts(ports)),
    },
    content: { k0s: archive, database: database.value, document: baseline.document.text, files },
  });
}

/** `k0s backup` needs a running k0s, and without one reports only that it cannot find a socket. */
async function explainStoppedK0s(host: Host): Promise<Result<never, AppError> | undefined> {
  const unit = await host.systemd.status(k0sServiceName("k0scontroller"));
  if (!unit.ok || isUnitActiveOrStarting(unit.value)) return undefined;
  return fail("k0s-backup", "k0s is not running on this node, and a backup needs it", {
    hint: "`cctl status NODE` shows what k0s waits for; do not reset the node before you have a backup (`cctl backup list NODE` lists earlier ones)",
  });
}

/** A restore needs these before Kubernetes runs, to find the copies and to name the claims that have none. */
async function readVolumeFacts({
  host,
  state,
}: BackupDependencies): Promise<Pick<BackupMetadata, "volumes" | "predecessors">> {
  if (createCurrentDocumentReader(state)()?.document.backup?.volumes === undefined) return {};
  const volumes = await listClusterVolumes(host);
  const isListed = volumes.ok && volumes.value.length <= MAX_LISTED_VOLUMES;
  return { predecessors: [...readPredecessorNames(state.meta)], ...(isListed && { volumes: [...volumes.value] }) };
}

/** Hashes a file while `consume` reads it. */
async function hashWhileReading<T>(
  files: Files,
  path: string,
  consume: (chunks: ByteStream) => Promise<Result<T, AppError>>,
): Promise<Result<readonly [RereadablePayload, T], AppError>> {
  const hash = createHash("sha256");
  let sizeBytes = 0;
  const consumed = await consume(
    tapStream(files.readChunks(path), (chunk) => (hash.update(chunk), (sizeBytes += chunk.length))),
  );
  if (!consumed.ok) return consumed;
  const read = (): ByteStream => files.readChunks(path, { offset: 0, sizeBytes });
  return ok([{ sizeBytes, sha256: hash.digest("hex"), read }, consumed.value]);
}

async function snapshotDatabase(
  { host, state }: BackupDependencies,
  path: string,
): Promise<Result<RereadablePayload, AppError>> {
  try {
    state.snapshotTo(path);
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
    return fail("state", `failed to copy the state database: ${thrown.message}`);
  }
  const measured = await hashWhileReading(host.files, path, (chunks) =>
    drainStream(chunks).then(ok, streamErrorToResult),
  );
  return measured.ok ? ok(measured.value[0]) : measured;
}

/**
 * Lists the cluster's controllers. A backup fails without this list, because a restore uses it to say which controllers
 * must be powered off first.
 */
async function readControllers(
  { host }: BackupDependencies,
  { hostname, addresses }: AppliedConfigBaseline,
  datastore: BackupMetadata["datastore"],
): Promise<Result<BackupMetadata["controllers"], AppError>> {
  if (datastore === "sqlite") {
    // A node with one network interface records no address, because k0s chooses it.
    const network = addresses.apiAddress === undefined ? await readNetwork(host) : undefined;
    const address = network?.ok === true ? findDefaultRouteAddress(network.value) : addresses.apiAddress;
    return ok([{ name: hostname, ...(address && { address }), isSelf: true }]);
  }
  const members = await readEtcdMembers(host);
  if (!members.ok) return members;
  const own = findOwnEtcdMember(members.value, { hostname, ...addresses });
  return ok(members.value.map((one) => ({ name: one.name, address: hostOfPeerUrl(one.url), isSelf: one === own })));
}

/** Reads all regular files under `from`, and replaces that prefix with `as` in the returned paths. */
async function readTree(
  files: Files,
  from: string,
  as: string,
): Promise<Result<readonly BackedUpNodeFile[], AppError>> {
  const stat = await files.stat(from, { noFollow: true });
  if (!stat.ok) return stat;
  if (stat.value?.kind === "file") {
    const content = await files.read(from, { maxBytes: MAX_FILE_BYTES });
    return content.ok ? ok([{ path: as, mode: stat.value.mode & 0o777, content: content.value }]) : content;
  }
  const names = stat.value?.kind === "directory" ? await files.list(from) : ok([]);
  if (!names.ok) return names;
  const all: BackedUpNodeFile[] = [];
  for (const name of names.value.filter((each) => !isTemporaryFileName(each))) {
    const below = await readTree(files, `${from}/${name}`, `${as}/${name}`);
    if (!below.ok) return below;
    all.push(...below.value);
  }
  return ok(all);
}
