/** Plans and restores all volumes and named directories that a machine lacks. Existing data is always kept. */
import { requireChoices } from "../../api/messages/restore-conflict.ts";
import { type RestoreConflict, resolveConflict } from "../../api/restore-conflict.ts";
import type {
  PrepareVolumeRestoreBody,
  VolumeRestoreItem,
  VolumeRestorePlan,
  VolumeSnapshot,
} from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, flattenError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { hasNetworkSettings } from "../../render/network.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { type RepositoryDependencies, isOfCluster } from "../volume-backup/model.ts";
import { isExcluded } from "../volume-backup/settings.ts";
import { recordTakeover } from "../volume-backup/takeovers.ts";
import { type Catalog, EMPTY_CATALOG, readCatalog, restoreError, toSourceDocument } from "./catalog.ts";
import { chooseCopy } from "./choose-copy.ts";
import { createDownload } from "./download.ts";
import { cleanUpStaging, createEmptyVolume, hasExistingData, putInPlace } from "./put-in-place.ts";
import {
  isNamedDirectory,
  isSnapshotOf,
  listDoubtsAboutCopy,
  listGenerations,
  listRestoreTargets,
  mayHoldNewerCopy,
} from "./select.ts";

export interface MachineRestoreRequest extends PrepareVolumeRestoreBody {
  readonly document: Document;
  /** `preview`: the first boot has yet to set up the disks and the network. */
  readonly stage: "preview" | "first-boot" | "in-service";
}

export interface MachineRestorePlan extends VolumeRestorePlan {
  /** The copies that this machine may use, newest first. */
  readonly snapshots: readonly VolumeSnapshot[];
}

const READABLE_HINT = "to skip what cannot be read and use older copies, run the command with --volume-data readable";
const NONE_HINT = "fix the cause and run the same command again; to go on without the data, add --volume-data none";

const needsNoCopy = ({ action }: VolumeRestoreItem): boolean => action === "keep" || action === "empty";

const summarize = (error: AppError): string => flattenError(error).message;

const needsSetupToReachCopies = (document: Document): boolean =>
  document.backup?.volumes?.path !== undefined || document.wireguard.length > 0 || hasNetworkSettings(document);

export async function planMachineRestore(
  ports: RepositoryDependencies,
  request: MachineRestoreRequest,
): Promise<Result<MachineRestorePlan, AppError>> {
  const { document, scope, mode, passwords, stage } = request;
  const local = await planFromCatalog(ports, request, EMPTY_CATALOG);
  if (!local.ok || mode === "none") return local;
  const areVolumesKnown = scope.volumes !== undefined || stage === "in-service";
  if (areVolumesKnown && local.value.items.every(needsNoCopy)) return local;
  const access = { document, cluster: scope.cluster, passwords };
  const catalog = await readCatalog(ports, access, scope.clusterId, (node) =>
    stage === "in-service" ? scope.nodes.includes(node) : !scope.otherNodes.includes(node),
  );
  if (catalog.ok) return planFromCatalog(ports, request, catalog.value);
  if (stage !== "preview" || !needsSetupToReachCopies(document)) return err({ ...catalog.error, hint: NONE_HINT });
  return ok({
    ...local.value,
    items: local.value.items.map((item) => (needsNoCopy(item) ? item : { ...item, action: "restore" })),
    warnings: [`the copies are looked up once the disks and the network are set up (${summarize(catalog.error)})`],
  });
}

async function planFromCatalog(
  { host }: RepositoryDependencies,
  { document, scope, mode, prefer, stage }: MachineRestoreRequest,
  catalog: Catalog,
): Promise<Result<MachineRestorePlan, AppError>> {
  const { locked, unreadable } = catalog;
  if (locked.length > 0) return ok({ locked, items: [], warnings: [], snapshots: [] });
  const ofCluster = catalog.snapshots.filter((each) => isOfCluster(each, scope.clusterId));
  const generations = listGenerations(scope, ofCluster);
  const good = ofCluster.filter(({ isEmpty }) => isEmpty !== true);
  const own = ofCluster.filter(({ node }) => generations.includes(node));
  const mayHaveHadData = (empty: VolumeSnapshot): boolean =>
    unreadable.length > 0 || own.some((each) => each.isEmpty !== true && isSnapshotOf(empty, each));
  const snapshots = own.filter((each) => each.isEmpty !== true || !mayHaveHadData(each));
  const items: VolumeRestoreItem[] = [];
  const found: RestoreConflict[] = [];
  const [passedOver, notes] = [new Set<VolumeSnapshot>(), [] as string[]];
  for (const target of listRestoreTargets(document, scope, snapshots)) {
    // In service, nothing keeps a pod off a named directory.
    const hasData = stage === "in-service" && isNamedDirectory(target) ? ok(true) : await hasExistingData(host, target);
    if (!hasData.ok) return hasData;
    const { snapshot, ...choice } = chooseCopy(target, snapshots, catalog, { prefer });
    if (hasData.value) items.push({ ...target, action: "keep" });
    else if (isExcluded(document, target.name)) items.push({ ...target, action: "empty", isExcluded: true });
    else if (snapshot !== undefined) items.push({ ...target, action: "restore", snapshot });
    else items.push({ ...target, action: mode === "none" ? "skip" : "no-copy" });
    for (const copy of choice.passedOver) passedOver.add(copy);
    if (items.at(-1)?.action !== "restore") continue;
    if (choice.conflict !== undefined) found.push(choice.conflict);
    notes.push(...choice.warnings);
  }
  // Without a list of the volumes, a repository that cannot be read may hold one that no other has.
  const chosen = [
    ...items.flatMap(({ action, snapshot }) => (action === "restore" || action === "no-copy" ? [snapshot] : [])),
    ...(scope.volumes === undefined ? [undefined] : []),
  ];
  const needed = unreadable.find(
    (each) => generations.includes(each.node) && chosen.some((copy) => mayHoldNewerCopy(each, copy)),
  );
  if (needed !== undefined && mode === "all") return err({ ...needed.error, hint: READABLE_HINT });
  const unused = new Set(snapshots.flatMap(({ name }) => (items.some((item) => item.name === name) ? [] : name)));
  const warnings = unreadable.map(({ error }) => `newer copies may be missing: ${summarize(error)}`);
  const isInLine = (copy: VolumeSnapshot): boolean => !passedOver.has(copy);
  warnings.push(...notes, ...items.flatMap((item) => listDoubtsAboutCopy(item, good.filter(isInLine))));
  if (unused.size > 0)
    warnings.push(`not restored, because the cluster or the document does not have them: ${[...unused].join(", ")}`);
  const conflicts = found.map((conflict) => resolveConflict(conflict, prefer));
  return ok({
    locked,
    items,
    warnings,
    snapshots: snapshots.filter(isInLine),
    ...(conflicts.length > 0 && { conflicts }),
  });
}

/** Executes a plan, and returns what was done. Each directory is complete or absent, so a new plan continues the work. */
export async function executeMachineRestore(
  ports: RepositoryDependencies & { readonly state: Pick<NodeStateStore, "meta"> },
  { document, scope, mode, passwords }: MachineRestoreRequest,
  plan: MachineRestorePlan,
  report: (message: string) => void,
): Promise<Result<VolumeRestorePlan, AppError>> {
  const { conflicts } = plan;
  const chosen = requireChoices(conflicts ?? []);
  if (!chosen.ok) return chosen;
  const warnings = [...plan.warnings];
  const restore = async ({ name, path }: VolumeRestoreItem): Promise<Result<VolumeRestoreItem, AppError>> => {
    const target = { name, path };
    for (const snapshot of plan.snapshots.filter((each) => isSnapshotOf(target, each))) {
      report(`restoring ${name} from the copy of ${snapshot.at}`);
      const download = createDownload(ports, { document, cluster: scope.cluster, passwords }, snapshot);
      const done = await putInPlace(ports.host, document, target, { download, mayOverwrite: false });
      if (done.ok) return ok({ ...target, action: "restore", snapshot });
      const error = restoreError(name, snapshot, done.error);
      if (done.error.code !== "damaged") return err({ ...error, hint: NONE_HINT });
      if (mode === "all") return err({ ...error, hint: READABLE_HINT });
      warnings.push(summarize(error));
    }
    return ok({ ...target, action: "no-copy" });
  };
  const items: VolumeRestoreItem[] = [];
  for (const item of plan.items) {
    const cleaned = await cleanUpStaging(ports.host, item.path);
    const ready = cleaned.ok && item.action === "empty" ? await createEmptyVolume(ports.host, document, item) : cleaned;
    if (!ready.ok) return ready;
    const done = item.action === "restore" ? await restore(item) : ok(item);
    if (!done.ok) return done;
    items.push(done.value);
  }
  const source = mode === "none" ? undefined : toSourceDocument({ document, cluster: scope.cluster });
  await recordTakeover(ports, source, scope, plan.snapshots);
  return ok({ locked: [], items, warnings, ...(conflicts && { conflicts }) });
}
