/** Lists the snapshots of a node in service, and plans the restore of one volume or named directory. */
import type { RestoreVolumeBody, VolumeRestorePlan, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { listLocalVolumes } from "../../k0s/volumes/list.ts";
import { volumesDirectory } from "../../k0s/volumes/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readPredecessorNames, readVolumeRestoreRecord } from "../../state/volume-restore.ts";
import type { RepositoryDependencies } from "../volume-backup/model.ts";
import { type Catalog, readCatalog } from "./catalog.ts";
import { STAGING_NAME, checkTargetWritable, hasExistingData, listIfPresent } from "./put-in-place.ts";
import {
  type RestoreTarget,
  isNamedDirectory,
  isOfCluster,
  isSnapshotOf,
  listNamedDirectories,
  toVolumeTarget,
} from "./select.ts";

type Ports = RepositoryDependencies & { readonly state: Pick<NodeStateStore, "meta" | "baseline"> };

type OneVolumeRequest = RestoreVolumeBody & { readonly clusterId: string | undefined };

const LIST_HINT = "list the copies with `cctl volume snapshots NODE`";

/** Reads the repositories of this node and of the machines that it succeeded. */
export function readOwnCatalog(
  ports: Ports,
  document: Document,
  passwords: RestoreVolumeBody["passwords"],
): Promise<Result<Catalog, AppError>> {
  const nodes = [ports.state.baseline.get()?.hostname.toLowerCase(), ...readPredecessorNames(ports.state.meta)];
  return readCatalog(ports, { document, cluster: document.cluster.name, passwords }, (node) => nodes.includes(node));
}

/** Lists the named directories and the volumes, including one that an interrupted restore has moved aside. */
export async function listOwnTargets(host: Host, document: Document): Promise<Result<RestoreTarget[], AppError>> {
  const directory = volumesDirectory(document);
  const volumes = await listLocalVolumes(host, document);
  if (!volumes.ok) return volumes;
  const staged = directory === undefined ? ok([]) : await listIfPresent(host, `${directory}/${STAGING_NAME}`);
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
  const matches = own.value.filter(({ name }) => name === wanted);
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
      hint: "create a deleted claim again and run its pod once; if only the directory is lost, pass the PersistentVolume's path",
    },
  );
}

function chooseSnapshot(
  { snapshots, unreadable: [unreadable] }: Catalog,
  { name }: RestoreTarget,
  { snapshot: id, clusterId }: OneVolumeRequest,
): Result<VolumeSnapshot, AppError> {
  const copies = snapshots.filter((each) => each.name === name);
  const [chosen, other] = id === undefined ? [] : copies.filter((each) => each.id.startsWith(id));
  if (other !== undefined) return fail("no-backup", `several snapshots start with ${id}`, { hint: LIST_HINT });
  if (chosen !== undefined) return ok(chosen);
  if (unreadable !== undefined && copies.length === 0) return err(unreadable.error);
  if (unreadable !== undefined)
    return err({ ...unreadable.error, hint: `to use another repository, ${LIST_HINT} and pass --snapshot ID` });
  if (id !== undefined) return fail("no-backup", `${name} has no snapshot ${id}`, { hint: LIST_HINT });
  if (clusterId === undefined)
    return fail("other-cluster", "cannot tell which copies are of this cluster", {
      hint: `${LIST_HINT} and pass --snapshot ID`,
    });
  const newest = copies.find((each) => each.isEmpty !== true && isOfCluster(each, clusterId));
  if (newest !== undefined) return ok(newest);
  return fail("no-backup", `this cluster has no copy of ${name} that has files`, {
    hint: `to restore an empty copy or another cluster's, ${LIST_HINT} and pass --snapshot ID`,
  });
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
  if (!writable.ok) return writable;
  if (body.empty === true) {
    return hasData.value || isNamedDirectory(target)
      ? fail("volume-exists", `--empty is only for a claim whose volume is missing, which ${target.name} is not`)
      : ok({ locked: [], items: [{ ...target, action: "empty" }], warnings: [] });
  }
  const catalog = await readOwnCatalog(ports, document, body.passwords);
  if (!catalog.ok) return catalog;
  const { locked } = catalog.value;
  if (locked.length > 0) return ok({ locked, items: [], warnings: [] });
  const snapshot = chooseSnapshot(catalog.value, target, body);
  if (!snapshot.ok) return snapshot;
  return ok({
    locked,
    items: [{ ...target, action: hasData.value ? "overwrite" : "restore", snapshot: snapshot.value }],
    warnings: isSnapshotOf(target, snapshot.value) ? [] : ["the copy is of another claim that had the same name"],
  });
}
