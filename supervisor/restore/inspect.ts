/** Checks whether a backup can be restored onto this node and what the result would be. This file changes nothing. */
import { prefixErrorWithFileName } from "../../lib/archive/archive.ts";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import type { ValidatedBackup, BackupManifest } from "../../lib/archive/model.ts";
import { parseBackupFileName, toBackupClusterId } from "../../lib/archive/names.ts";
import { collectStream } from "../../lib/archive/stream.ts";
import type { Document } from "../../config/document.ts";
import { listSecretFields } from "../../config/secrets/secrets.ts";
import { withoutJoinBlock } from "../../config/edit/without-join.ts";
import { readEtcdMembers } from "../../k0s/cluster/query.ts";
import { hostOfPeerUrl } from "../../k0s/cluster/members.ts";
import { readClusterNodes } from "../../k0s/nodes/drain.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { listManifestStacks } from "../../k0s/volumes/render.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { streamErrorToResult } from "../../lib/core/byte-stream.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import type { Host } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { findReachableStaleControllers } from "./datastore/stale-controllers.ts";
import { isK0sDataOnDataDisk, lintRestore } from "../../provision/first-boot/restore-plan.ts";
import { readRestoreContents } from "./secret-content.ts";
import { lintRestoreFixedSettings } from "./datastore/fixed-settings.ts";
import { listResourcesLostByRestore } from "./datastore/removals.ts";
import { listUnknownManifestStacks } from "./datastore/stacks.ts";
import { readCniHandoverFromBackup } from "../../state/backup-database.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import { readRestoreRecord, type RestoreRecord } from "../../state/restored.ts";
import { readScheduledBackupRecord } from "../backup/records.ts";
import { inspectAndPlanBootstrap } from "../first-boot/inspect.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { readHostnameAndOsInfo } from "../node/machine.ts";
import { checkK0sDataMounted } from "./in-service.ts";
import {
  type OwnRelease,
  checkPinnedAddresses,
  listStaleControllers,
  parseBackupDocument,
  planK0sChange,
  readOwnRelease,
  unfitFailure,
} from "./fit.ts";
import type { PlannedRestore, RestoreDependencies } from "./model.ts";
import { readBackedUpRevocations } from "./revocations.ts";
import type { UploadedBackup } from "./upload.ts";
import { inspectRehearsal, requireSpareMachine } from "./rehearsal-inspect.ts";
import { toRehearsal } from "./rehearsal-plan.ts";
import { readPredecessorNames } from "../../state/volume-restore.ts";
import { selectRestoreScope } from "../../api/restore-scope.ts";
import { listMissingUploadedBundles, missingBundlesError } from "../../provision/images/push.ts";
import type { K0sConsent } from "../../lib/bundle/k0s-change.ts";
import type { RestorePreferences } from "../../api/restore-conflict.ts";
import { previewDatastore } from "./datastore/preview.ts";
import { parseRestoredDocument } from "../../diff/proposal.ts";
import { readBackedUpSettings } from "../../config/old-defaults.ts";
import { parseNodeDocument } from "../../offline/check-document.ts";

/** The first-boot findings that a node of the old cluster causes while it is running. */
const OLD_CLUSTER_CODES: readonly string[] = ["cluster-exists", "vip-taken", "vrid-taken"];

interface RestoreOptions {
  readonly isRehearsal?: boolean;
  readonly consent: K0sConsent | undefined;
  readonly prefer?: RestorePreferences | undefined;
}

type InspectionResult = Promise<
  Result<Omit<PlannedRestore, "backup" | "responding" | "revoked" | "versions">, AppError>
>;

/**
 * `uploaded` is the archive that was decrypted with the operator's key. `documentText` optionally replaces the document
 * in the backup.
 */
export async function inspectAndPlanRestore(
  ports: RestoreDependencies,
  uploaded: UploadedBackup,
  documentText: string | undefined,
  { isRehearsal = false, consent, prefer }: RestoreOptions,
): Promise<Result<PlannedRestore, AppError>> {
  const { host, state } = ports;
  const spare = isRehearsal ? requireSpareMachine(state) : undefined;
  if (spare?.ok === false) return spare;
  const opened = await openUploadedBackup(ports, uploaded);
  if (!opened.ok) return opened;
  const { backup, release } = opened.value;
  const versions = planK0sChange(backup.manifest, release, consent);
  if (!versions.ok) return versions;
  const baseline = state.baseline.get();
  if (baseline !== undefined && documentText !== undefined) {
    return fail("in-service", "a restore cannot replace the document of a node that is in service", {
      hint: "omit --config, and run `cctl apply` with that document after the restore",
    });
  }
  const originalText = documentText ?? backup.document;
  const rehearsal = isRehearsal ? await inspectRehearsal(ports, backup, originalText) : undefined;
  if (rehearsal?.ok === false) return rehearsal;
  const inspection = await (baseline === undefined
    ? inspectBeforeFirstBoot(ports, backup, uploaded, rehearsal?.value.text ?? originalText)
    : inspectInService(ports, backup, baseline));
  if (!inspection.ok) return inspection;
  // Before a first boot, a data disk for k0s is not mounted yet.
  const isMeasurable = baseline !== undefined || !isK0sDataOnDataDisk(inspection.value.document);
  const spaceCheck = isMeasurable ? await checkFreeSpace(ports, backup) : ok(undefined);
  if (!spaceCheck.ok) return spaceCheck;
  const revoked = await readBackedUpRevocations(uploaded, backup);
  if (!revoked.ok) return revoked;
  const k0s = { key: uploaded.key, offset: backup.k0s.offset, sizeBytes: backup.k0s.sizeBytes };
  const { document, hostname } = inspection.value;
  const predecessors = baseline === undefined ? undefined : readPredecessorNames(state.meta);
  const scope = selectRestoreScope(backup.manifest, hostname, predecessors);
  const source = { clusterId: backup.manifest.cluster.id, at: backup.manifest.at };
  const datastore = baseline === undefined ? await previewDatastore(ports, document, source, prefer) : undefined;
  if (datastore?.ok === false) return datastore;
  const planned = {
    ...inspection.value,
    ...(datastore && { datastore: datastore.value }),
    backup: { ...backup, k0s },
    revoked: revoked.value,
    versions: versions.value,
  };
  if (rehearsal !== undefined) return ok(toRehearsal(planned, rehearsal.value.record));
  return ok({
    ...planned,
    ...(document.backup?.volumes && { volumeScope: scope }),
    responding: await findReachableStaleControllers(host, planned.restored),
  });
}

export async function openUploadedBackup(
  { host, version }: Pick<RestoreDependencies, "host" | "version">,
  uploaded: UploadedBackup,
): Promise<Result<{ readonly backup: ValidatedBackup; readonly release: OwnRelease }, AppError>> {
  const reader = await readOwnRelease({ host, version });
  if (!reader.ok) return reader;
  const opened = await uploaded.unpack(reader.value);
  if (!opened.ok) return err(prefixErrorWithFileName("the backup", opened.error));
  return ok({ backup: opened.value, release: reader.value });
}

/**
 * Decides for a node that has lost its certificates. The name of its last scheduled backup holds the start of its
 * cluster's ID. Without such a backup, only the cluster name can be compared.
 */
function mayBeOwnCluster({ state }: RestoreDependencies, document: Document, { cluster }: BackupManifest): boolean {
  const last = parseBackupFileName(readScheduledBackupRecord(state).good?.name ?? "");
  return (
    document.cluster.name === cluster.name && (last === undefined || last.clusterId === toBackupClusterId(cluster.id))
  );
}

async function inspectInService(
  ports: RestoreDependencies,
  backup: ValidatedBackup,
  baseline: AppliedConfigBaseline,
): InspectionResult {
  const { host, state } = ports;
  const { manifest } = backup;
  const document = createCurrentDocumentReader(state)()?.document;
  if (document === undefined) return fail("state", "this release cannot read the node's applied document");
  if (document.role === "worker") {
    return fail("restore-unfit", "this node is a worker, and a backup can only be restored onto a controller", {
      hint: "restore it onto a controller, or onto a new machine; to bring back this worker's volumes, run `cctl volume restore`",
    });
  }
  const before = parseBackupDocument(backup);
  const findings = [...lintRestore(document, manifest), ...lintRestoreFixedSettings(before, document)];
  if (hasErrors(findings)) return unfitFailure(findings, "restore the backup onto another machine");
  const pinned = await checkPinnedAddresses(host, { document, manifest, isInService: true });
  if (!pinned.ok) return pinned;
  const mounted = await checkK0sDataMounted(host, document);
  if (!mounted.ok) return mounted;
  const ca = await host.files.readText(`${K0S_DATA_DIR}/pki/ca.crt`);
  if (!ca.ok && ca.error.code !== "ENOENT") {
    return fail("other-cluster", "cannot tell whether the backup is from this node's cluster", {
      cause: ca.error,
      hint: "try again; if the error stays, run `cctl reset`, then `cctl enroll` without a document, then restore again",
    });
  }
  if (ca.ok ? computeClusterId(ca.value) !== manifest.cluster.id : !mayBeOwnCluster(ports, document, manifest)) {
    const backupCluster = `${manifest.cluster.name}, taken on ${manifest.hostname}`;
    return fail(
      "other-cluster",
      `the backup is from a different cluster (${backupCluster}): its CA does not match this node's cluster`,
      {
        hint: "to replace this node's cluster, run `cctl reset`, then `cctl enroll` without a document, then restore again",
      },
    );
  }
  // Both queries fail if the cluster is down, which is expected during a restore.
  const [members, nodes] = await Promise.all([
    manifest.datastore === "etcd" ? readEtcdMembers(host) : ok([]),
    readClusterNodes(host),
  ]);
  const present = members.ok ? members.value.map(({ name, url }) => ({ name, address: hostOfPeerUrl(url) })) : [];
  const former = await listStaleControllers(host, manifest, baseline, [
    ...present,
    ...(readRestoreRecord(state.meta)?.former ?? []),
  ]);
  if (!former.ok) return former;
  const strayStacks = await listUnknownManifestStacks(
    host.files,
    listManifestStacks(document).map(({ name }) => name),
  );
  if (!strayStacks.ok) return strayStacks;
  return ok({
    removals: listResourcesLostByRestore({
      before,
      after: document,
      contents: await readRestoreContents(ports.host, backup.files, before, document),
      addons: manifest.addons ?? [],
      handedOver: state.handover.done()?.stack,
      strayStacks: strayStacks.value,
    }),
    restored: { ...createRestoreRecord(host, manifest), former: former.value },
    hostname: baseline.hostname,
    text: baseline.document.text,
    document,
    nodes: nodes.ok ? nodes.value.map(({ name }) => name) : [],
    findings: [...findings, ...pinned.value],
  });
}

async function inspectBeforeFirstBoot(
  ports: RestoreDependencies,
  backup: ValidatedBackup,
  uploaded: UploadedBackup,
  documentText: string,
): InspectionResult {
  const { manifest, database } = backup;
  const text = withoutJoinBlock(documentText);
  const hint = "pass a different document with --config";
  const before = parseBackupDocument(backup);
  const nowMs = ports.host.clock.nowMs();
  const inherited = readBackedUpSettings(backup);
  const parse = (each: string, atMs: number) =>
    parseNodeDocument(each, { nowMs: atMs, inherited, allowsFutureCa: true });
  const { document, findings } = parseRestoredDocument(parse, text, { backedUp: before, nowMs });
  if (document === undefined || hasErrors(findings)) return unfitFailure(findings, hint);
  const differences = lintRestoreFixedSettings(before, document);
  if (hasErrors(differences)) return unfitFailure(differences, hint);
  const pinned = await checkPinnedAddresses(ports.host, { document, manifest, isInService: false });
  if (!pinned.ok) return pinned;
  const image = await collectStream(uploaded.read(database)).then(ok, streamErrorToResult);
  const handedOver = image.ok ? readCniHandoverFromBackup(image.value) : image;
  if (!handedOver.ok) return handedOver;
  const firstBoot = {
    isUnpacked: false,
    inherited,
    ...(handedOver.value === undefined ? {} : { handedOver: handedOver.value }),
  };
  const restored = { ...createRestoreRecord(ports.host, manifest), former: [], firstBoot };
  const planned = await inspectAndPlanBootstrap(ports, document, sha256Of(text), listSecretFields(document), {
    isDry: true,
    restored,
  });
  if (!planned.ok) return planned;
  const { plan } = planned.value;
  if (hasErrors(plan.findings)) {
    if (plan.findings.some(({ code }) => code === "range-overlap"))
      return unfitFailure(plan.findings, "connect the machine to a network outside the cluster's ranges");
    const isOldClusterSeen = plan.findings.some(({ code }) => OLD_CLUSTER_CODES.includes(code ?? ""));
    return unfitFailure(
      plan.findings,
      isOldClusterSeen ? `power off the remaining nodes of the old cluster, or ${hint}` : hint,
    );
  }
  const missing = await listMissingUploadedBundles(ports.host, document);
  if (missing.length > 0 && ports.state.meta.get("awaits-images") === undefined) {
    const error = missingBundlesError(missing);
    return err({ ...error, message: `backups include no bundles; ${error.message}` });
  }
  const { machineId } = await readHostnameAndOsInfo(ports.host);
  const former = await listStaleControllers(ports.host, manifest, { machineId, addresses: plan.addresses });
  if (!former.ok) return former;
  return ok({
    removals: listResourcesLostByRestore({
      before,
      after: document,
      contents: await readRestoreContents(ports.host, backup.files, before, document),
      addons: manifest.addons ?? [],
      handedOver: handedOver.value?.stack,
      strayStacks: [],
    }),
    restored: { ...restored, former: former.value },
    hostname: plan.rendered.hostname,
    text,
    document,
    nodes: [],
    findings: [...findings, ...pinned.value, ...plan.findings],
  });
}

const createRestoreRecord = (
  { clock }: Host,
  { datastore, cluster, controllers, at, notRunning = [], withoutQuorum, encryptedSecrets }: BackupManifest,
): Omit<RestoreRecord, "former"> => ({
  datastore,
  ...(encryptedSecrets === true && { encryptedSecrets }),
  backupAtMs: Date.parse(at),
  clusterId: cluster.id,
  controllers: controllers.map(({ name }) => name),
  workload: {
    sinceMs: Math.max(clock.nowMs(), Date.parse(at)),
    notRunning,
    ...(withoutQuorum === true && { isRecovery: true }),
    state: "waiting",
  },
});

/**
 * Requires free space for twice the datastore, because k0s unpacks a copy next to its data and builds the new data from
 * that copy.
 */
async function checkFreeSpace(
  { freeBytes }: RestoreDependencies,
  { k0s }: ValidatedBackup,
): Promise<Result<void, AppError>> {
  const free = await freeBytes(K0S_DATA_DIR);
  if (!free.ok) return free;
  const neededBytes = 2 * k0s.unpackedBytes;
  if (free.value >= neededBytes) return ok(undefined);
  const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;
  return fail(
    "no-room",
    `not enough space for the restore: ${mib(neededBytes)} needed in ${K0S_DATA_DIR}, which has ${mib(free.value)} free`,
  );
}
