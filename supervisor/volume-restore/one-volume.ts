/** Lists the snapshots of a node in service, and plans the restore of one volume or named directory. */
import { formatDeletedVolume } from "../../api/messages/deleted-volumes.ts";
import type { RestoreVolumeBody, VolumeRestorePlan, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { listLocalVolumes } from "../../k0s/volumes/list.ts";
import { RESTORE_STAGING_NAME, volumesDirectory } from "../../k0s/volumes/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readPredecessorNames, readVolumeRestoreRecord } from "../../state/volume-restore.ts";
import { type RepositoryDependencies, isOfCluster } from "../volume-backup/model.ts";
import { readRepositoryIdentity } from "../volume-backup/records.ts";
import { listDeletedVolumes } from "../volumes/deleted.ts";
import { readMissingVolumes } from "../volumes/missing.ts";
import { planBringBack } from "./bring-back.ts";
import { type Catalog, listAllCopies, readCatalog } from "./catalog.ts";
import { type CopyChoice, chooseCopy } from "./choose-copy.ts";
import { checkTargetWritable, hasExistingData, listIfPresent } from "./put-in-place.ts";
import {
  type RestoreTarget,
  describeNewerSafetyCopy,
  isNamedDirectory,
  isSnapshotOf,
  listDoubtsAboutCopy,
  listNamedDirectories,
  mayHoldNewerCopy,
  toVolumeTarget,
} from "./select.ts";

type Ports = RepositoryDependencies & { readonly state: Pick<NodeStateStore, "meta" | "baseline"> };

type OneVolumeRequest = RestoreVolumeBody & { readonly clusterId: string | undefined };

type Choice = CopyChoice & { readonly snapshot: VolumeSnapshot };

const LIST_HINT = "list the copies with `cctl volume snapshots NODE`";

/** Reads the repositories of this node and of the machines that it succeeded. */
export function readOwnCatalog(
  ports: Ports,
  document: Document,
  { passwords, clusterId }: Pick<OneVolumeRequest, "passwords" | "clusterId">,
): Promise<Result<Catalog, AppError>> {
  const nodes = [ports.state.baseline.get()?.hostname.toLowerCase(), ...readPredecessorNames(ports.state.meta)];
  return readCatalog(ports, { document, cluster: document.cluster.name, passwords }, clusterId, (node) =>
    nodes.includes(node),
  );
}

/** Lists the named directories and the volumes, including one that an interrupted restore has moved aside. */
export async function listOwnTargets(host: Host, document: Document): Promise<Result<RestoreTarget[], AppError>> {
  const directory = volumesDirectory(document);
  const volumes = await listLocalVolumes(host, document);
  if (!volumes.ok) return volumes;
  const staged = directory === undefined ? ok([]) : await listIfPresent(host, `${directory}/${RESTORE_STAGING_NAME}`);
  if (!staged.ok) return staged;
  const paths = [
    ...volumes.value.map(({ path }) => path),
    ...(staged.value ?? []).map((name) => `${directory}/${name}`),
  ];
  return ok([
    ...[...new Set(paths)].flatMap((path) => toVolumeTarget(document, path) ?? []),
    ...listNamedDirectories(document).map((path) => ({ name: path, path })),
  ]);
}

async function findTarget(ports: Ports, document: Document, wanted: string): Promise<Result<RestoreTarget, AppError>> {
  const own = await listOwnTargets(ports.host, document);
  if (!own.ok) return own;
  const byPath = toVolumeTarget(document, wanted);
  if (byPath?.path === wanted) return ok(byPath);
  const lost = (await readMissingVolumes(ports.host, document))
    .filter(({ path }) => !own.value.some((each) => each.path === path))
    .flatMap(({ path }) => toVolumeTarget(document, path) ?? []);
  const matches = [...own.value, ...lost].filter(({ name }) => name === wanted);
  if (matches.length > 1) {
    return fail("unknown-volume", `${wanted} has several volumes on this node`, {
      details: matches.map(({ path }) => path),
      hint: "pass the path of one of them; `kubectl get pvc` shows which volume the claim uses",
    });
  }
  // These claims are bound to this node, but its first boot did not restore them.
  const missing = (readVolumeRestoreRecord(ports.state.meta)?.items ?? []).flatMap(({ action, path }) =>
    action === "no-copy" || action === "skip" ? (toVolumeTarget(document, path) ?? []) : [],
  );
  const found = matches[0] ?? missing.find(({ name }) => name === wanted);
  if (found !== undefined) return ok(found);
  return fail(
    "unknown-volume",
    `${wanted} is neither a claim with a directory on this node nor in backup.volumes.directories`,
    {
      details: [...own.value, ...missing].map(({ name }) => `found: ${name}`),
      hint: "if the claim is on another machine, name that one; create a deleted claim again and run its pod once; if only the directory is lost, pass the PersistentVolume's path",
    },
  );
}

/** An ID may name a copy of any claim, machine or cluster. */
function findNamedSnapshot(catalog: Catalog, id: string): Result<Choice, AppError> {
  const { unreadable } = catalog;
  const [chosen, other] = listAllCopies(catalog).filter((each) => each.id.startsWith(id));
  if (other !== undefined) return fail("no-backup", `several snapshots start with ${id}`, { hint: LIST_HINT });
  if (chosen !== undefined) return ok({ snapshot: chosen, passedOver: [], warnings: [] });
  if (unreadable[0] !== undefined) return err(unreadable[0].error);
  return fail("no-backup", `neither this node nor its predecessors have a snapshot ${id}`, {
    hint: `${LIST_HINT}; to use another node's copy, the claim must be on that node`,
  });
}

/**
 * Prefers the volume's own copies to those of an earlier claim with its name, and this installation's to those of other
 * machines, because one of those may be a rehearsal.
 */
function chooseNewestSnapshot(
  catalog: Catalog,
  target: RestoreTarget,
  { clusterId, prefer }: OneVolumeRequest,
  repository: string | undefined,
): Result<Choice, AppError> {
  const { snapshots, unreadable } = catalog;
  const copies = snapshots.filter(
    (each) => each.name === target.name && each.isEmpty !== true && isOfCluster(each, clusterId),
  );
  const own = copies.filter((each) => isSnapshotOf(target, each));
  const ofThisMachine = own.find((each) => each.repository === repository);
  const doubtful = ofThisMachine ? undefined : unreadable.find((each) => mayHoldNewerCopy(each, own[0]));
  if (doubtful !== undefined && copies.length === 0) return err(doubtful.error);
  if (doubtful !== undefined)
    return err({ ...doubtful.error, hint: `to use another repository, ${LIST_HINT} and pass --snapshot ID` });
  if (clusterId === undefined)
    return fail("other-cluster", "cannot tell which copies are of this cluster", {
      hint: `${LIST_HINT} and pass --snapshot ID`,
    });
  const choice = chooseCopy(own[0] ?? copies[0] ?? target, copies, catalog, {
    prefer,
    ownRepository: ofThisMachine?.repository,
  });
  if (choice.snapshot !== undefined) return ok({ ...choice, snapshot: choice.snapshot });
  return fail("no-backup", `this cluster has no copy of ${target.name} that has files`, {
    hint: `to restore a safety copy, an empty one, or one of another claim or cluster, ${LIST_HINT} and pass --snapshot ID`,
  });
}

function describeOrigin(target: RestoreTarget, snapshot: VolumeSnapshot): readonly string[] {
  const { name, repository, clusterId, isOfOtherCluster } = snapshot;
  const claim = name === target.name ? "another claim that had the same name" : name;
  return [
    ...(isOfOtherCluster === true
      ? [`the copy is of ANOTHER CLUSTER (${clusterId}), in repository ${repository}`]
      : []),
    ...(isSnapshotOf(target, snapshot) ? [] : [`the copy is of ${claim}`]),
  ];
}

export async function planOneVolume(
  ports: Ports,
  document: Document,
  body: OneVolumeRequest,
): Promise<Result<VolumeRestorePlan, AppError>> {
  const found = await findTarget(ports, document, body.target);
  if (!found.ok) return found;
  const target = found.value;
  const hasData = await hasExistingData(ports.host, target);
  if (!hasData.ok) return hasData;
  const writable = await checkTargetWritable(ports.host, document, target, hasData.value);
  // The check for pods comes last, so no other refusal is hidden.
  if (!writable.ok && !(body.ignoreMounts === true && writable.error.code === "in-use")) return writable;
  if (body.empty === true) {
    return hasData.value || isNamedDirectory(target)
      ? fail("volume-exists", `--empty is only for a claim whose volume is missing, which ${target.name} is not`)
      : ok({ locked: [], items: [{ ...target, action: "empty" }], warnings: [] });
  }
  const deleted = await listDeletedVolumes(ports, document);
  const named = deleted.find(({ id }) => id === body.snapshot);
  const node = ports.state.baseline.get()?.hostname.toLowerCase() ?? "";
  if (named !== undefined) return planBringBack(document, { ...target, node, hasData: hasData.value }, named);
  const plan = await planFromCopies(ports, document, body, { target, hasData: hasData.value });
  const others = deleted
    .filter(({ name }) => name === target.name && body.snapshot === undefined)
    .map((each) => `${formatDeletedVolume(each)}, is still on this node; --snapshot ${each.id} brings it back`);
  if (others.length === 0) return plan;
  return plan.ok
    ? ok({ ...plan.value, warnings: [...plan.value.warnings, ...others] })
    : err({ ...plan.error, details: [...(plan.error.details ?? []), ...others] });
}

async function planFromCopies(
  ports: Ports,
  document: Document,
  body: OneVolumeRequest,
  { target, hasData }: { readonly target: RestoreTarget; readonly hasData: boolean },
): Promise<Result<VolumeRestorePlan, AppError>> {
  const { snapshot: id, clusterId } = body;
  const catalog = await readOwnCatalog(ports, document, body);
  if (!catalog.ok) return catalog;
  const { locked, otherClusters, snapshots } = catalog.value;
  if (locked.length > 0) return ok({ locked, items: [], warnings: [] });
  if (
    id !== undefined &&
    otherClusters.length > 0 &&
    !listAllCopies(catalog.value).some((each) => each.id.startsWith(id))
  )
    return ok({ locked: otherClusters, items: [], warnings: [] });
  const repository = readRepositoryIdentity(ports.state)?.name;
  const choice =
    id === undefined
      ? chooseNewestSnapshot(catalog.value, target, body, repository)
      : findNamedSnapshot(catalog.value, id);
  if (!choice.ok) return choice;
  const { snapshot, conflict, passedOver } = choice.value;
  const item = { ...target, action: hasData ? "overwrite" : "restore", snapshot } as const;
  const good = snapshots.filter(
    (each) => each.isEmpty !== true && isOfCluster(each, clusterId) && !passedOver.includes(each),
  );
  const safetyCopies = catalog.value.safetyCopies.filter((each) => isOfCluster(each, clusterId));
  const warnings = [
    ...describeOrigin(target, snapshot),
    ...choice.value.warnings,
    ...listDoubtsAboutCopy(item, id === undefined ? good : []),
    ...describeNewerSafetyCopy(item, id === undefined ? safetyCopies : []),
  ];
  // An older cctl shows no conflicts.
  if (conflict !== undefined && conflict.chosen === undefined)
    warnings.push(
      `the right copy is one of ${conflict.sides.map((side) => side.id).join(", ")}; --snapshot ID chooses it`,
    );
  return ok({ locked, items: [item], warnings, ...(conflict && { conflicts: [conflict] }) });
}
