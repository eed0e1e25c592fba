/**
 * Plans and restores all volumes and named directories of a machine. A new machine compares the data that it already has
 * with the copies. A node in service keeps its data, and gets only what it lacks.
 */
import { requireChoices } from "../../api/messages/restore-conflict.ts";
import type { VolumeRestoreItem, VolumeRestorePlan, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, flattenError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { hasNetworkSettings } from "../../render/network.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { type RepositoryDependencies, isOfCluster } from "../volume-backup/model.ts";
import { forgetDataOrigin, writeDataOrigin } from "../volume-backup/origin.ts";
import { isExcluded } from "../volume-backup/settings.ts";
import { recordTakeover } from "../volume-backup/takeovers.ts";
import { type Catalog, EMPTY_CATALOG, readCatalog, restoreError, toSourceDocument } from "./catalog.ts";
import { chooseCopy } from "./choose-copy.ts";
import type { Decision } from "./compare.ts";
import { readDiskState } from "./inspect-disk.ts";
import {
  type MachineRestoreRequest,
  compareWithDisk,
  planWithoutComparing,
  postponeDecision,
} from "./inspect-directory.ts";
import { checkPromises } from "./promises.ts";
import { cleanUpStaging, createEmptyVolume } from "./put-in-place.ts";
import { restoreCopy, toRestoredOrigin } from "./restore-copy.ts";
import {
  describeNewerSafetyCopy,
  isSnapshotOf,
  listDoubtsAboutCopy,
  listGenerations,
  listRestoreTargets,
  mayHoldNewerCopy,
} from "./select.ts";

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
  const { items } = local.value;
  if (stage === "in-service" ? items.every(needsNoCopy) : scope.volumes !== undefined && items.length === 0)
    return local;
  const access = { document, cluster: scope.cluster, passwords };
  const catalog = await readCatalog(ports, access, scope.clusterId, (node) =>
    stage === "in-service" ? scope.nodes.includes(node) : !scope.otherNodes.includes(node),
  );
  if (catalog.ok) return planFromCatalog(ports, request, catalog.value);
  if (stage !== "preview" || !needsSetupToReachCopies(document)) return err({ ...catalog.error, hint: NONE_HINT });
  return ok({
    locked: [],
    snapshots: [],
    items: items.map((item) => postponeDecision(item, request)),
    warnings: [`the copies are looked up once the disks and the network are set up (${summarize(catalog.error)})`],
  });
}

async function planFromCatalog(
  ports: RepositoryDependencies,
  request: MachineRestoreRequest,
  catalog: Catalog,
): Promise<Result<MachineRestorePlan, AppError>> {
  const { document, scope, mode, prefer, stage } = request;
  const { locked, unreadable } = catalog;
  if (locked.length > 0) return ok({ locked, items: [], warnings: [], snapshots: [] });
  const ofCluster = catalog.snapshots.filter((each) => isOfCluster(each, scope.clusterId));
  const generations = listGenerations(scope, ofCluster);
  const good = ofCluster.filter(({ isEmpty }) => isEmpty !== true);
  const own = ofCluster.filter(({ node }) => generations.includes(node));
  const mayHaveHadData = (empty: VolumeSnapshot): boolean =>
    unreadable.length > 0 || own.some((each) => each.isEmpty !== true && isSnapshotOf(empty, each));
  const snapshots = own.filter((each) => each.isEmpty !== true || !mayHaveHadData(each));
  const planTarget = stage === "in-service" || mode === "none" ? planWithoutComparing : compareWithDisk;
  const decisions: Decision[] = [];
  const [passedOver, notes] = [new Set<VolumeSnapshot>(), [] as string[]];
  for (const target of listRestoreTargets(document, scope, snapshots)) {
    const choice = chooseCopy(target, snapshots, catalog, { prefer });
    const decision = await planTarget(ports, request, target, choice, snapshots);
    if (!decision.ok) return decision;
    decisions.push(decision.value);
    for (const copy of choice.passedOver) passedOver.add(copy);
    const { item, warning } = decision.value;
    notes.push(...(item.snapshot === undefined ? [] : choice.warnings), ...(warning === undefined ? [] : [warning]));
  }
  const items = decisions.map(({ item }) => item);
  // Without a list of the volumes, a repository that cannot be read may hold one that no other has.
  const chosen = [
    ...items.flatMap((item) => {
      if (stage === "in-service" && needsNoCopy(item)) return [];
      // An excluded claim need not have a copy, so for it the machine's last run counts.
      return [isExcluded(document, item.name) ? snapshots[0] : item.snapshot];
    }),
    ...(scope.volumes === undefined ? [undefined] : []),
  ];
  const needed = unreadable.filter(
    (each) => generations.includes(each.node) && chosen.some((copy) => mayHoldNewerCopy(each, copy)),
  );
  // Archived data is intact, so older copies must not take its place.
  const archived = needed.find(({ error }) => error.cause?.code === "archived");
  if (archived !== undefined) return err({ ...archived.error, hint: NONE_HINT });
  if (needed[0] !== undefined && mode === "all") return err({ ...needed[0].error, hint: READABLE_HINT });
  const unused = new Set(snapshots.flatMap(({ name }) => (items.some((item) => item.name === name) ? [] : name)));
  const warnings = unreadable.map(({ error }) => `newer copies may be missing: ${summarize(error)}`);
  const isInLine = (copy: VolumeSnapshot): boolean => !passedOver.has(copy);
  warnings.push(...notes, ...items.flatMap((item) => listDoubtsAboutCopy(item, good.filter(isInLine))));
  const safetyCopies = catalog.safetyCopies.filter((each) => isOfCluster(each, scope.clusterId));
  warnings.push(...items.flatMap((item) => describeNewerSafetyCopy(item, safetyCopies)));
  if (unused.size > 0)
    warnings.push(`not restored, because the cluster or the document does not have them: ${[...unused].join(", ")}`);
  const conflicts = decisions.flatMap(({ conflict }) => conflict ?? []);
  return ok({
    locked,
    items,
    warnings,
    snapshots: snapshots.filter(isInLine),
    ...(conflicts.length > 0 && { conflicts }),
  });
}

/** Updates the origin of a directory that gets no copy, or has yet to get it. The reset of a rehearsal relies on it. */
async function recordOrigin(
  { host }: RepositoryDependencies,
  { identity }: MachineRestoreRequest,
  { path, action, comparison, snapshot }: VolumeRestoreItem,
): Promise<Result<void, AppError>> {
  const isRehearsal = identity?.isRehearsal === true;
  if (action === "overwrite" || comparison === "restored") return ok(undefined);
  if (action !== "keep") {
    const forgotten = await forgetDataOrigin(host, path);
    if (forgotten.ok && (isRehearsal || action === "empty"))
      await writeDataOrigin(host, path, { by: isRehearsal ? "rehearsal" : "restore", restoreId: identity?.id });
    return forgotten;
  }
  // A rehearsal's pods will write to data that is not its own, and that its reset must not delete.
  if (isRehearsal) {
    // The old origin must go even if the new one cannot be written.
    const forgotten = await forgetDataOrigin(host, path);
    await writeDataOrigin(host, path, { by: "rehearsal", restoreId: identity.id, isKept: true });
    return forgotten;
  }
  if (comparison === "chosen") return forgetDataOrigin(host, path);
  if (comparison === "same" && snapshot !== undefined) await writeDataOrigin(host, path, toRestoredOrigin(snapshot));
  return ok(undefined);
}

/** Executes a plan, and returns what was done. Each directory is old or complete, so a new plan continues the work. */
export async function executeMachineRestore(
  ports: RepositoryDependencies & { readonly state: Pick<NodeStateStore, "meta"> },
  request: MachineRestoreRequest,
  plan: MachineRestorePlan,
  report: (message: string) => void,
): Promise<Result<VolumeRestorePlan, AppError>> {
  const { document, scope, mode, passwords, identity = {} } = request;
  const { conflicts } = plan;
  const chosen = requireChoices(conflicts ?? []);
  const isAsPlanned = chosen.ok && mode !== "none" ? checkPromises(request.promises ?? [], plan) : chosen;
  if (!isAsPlanned.ok) return isAsPlanned;
  const warnings = [...plan.warnings];
  const restore = async ({ name, path, action }: VolumeRestoreItem): Promise<Result<VolumeRestoreItem, AppError>> => {
    const target = { name, path };
    const disk = await readDiskState(ports.host, document, target);
    if (!disk.ok) return disk;
    const options = { mayOverwrite: action === "overwrite" || disk.value.state === "empty", identity };
    const copies = plan.snapshots.filter((each) => isSnapshotOf(target, each));
    for (const snapshot of copies) {
      report(`restoring ${name} from the copy of ${snapshot.at}`);
      const done = await restoreCopy(ports, { document, cluster: scope.cluster, passwords }, target, snapshot, options);
      if (done.ok) return ok({ ...target, action, snapshot });
      const error = restoreError(name, snapshot, done.error);
      if (done.error.code !== "damaged") return err({ ...error, hint: NONE_HINT });
      if (mode === "all") return err({ ...error, hint: READABLE_HINT });
      if (action === "overwrite" && snapshot === copies.at(-1))
        return err({ ...error, hint: `no copy is readable; to keep the data on the disk, pass --prefer ${name}=disk` });
      warnings.push(summarize(error));
    }
    return ok({ ...target, action: "no-copy" });
  };
  const items: VolumeRestoreItem[] = [];
  for (const item of plan.items) {
    const cleaned = await cleanUpStaging(ports.host, item.path);
    const marked = cleaned.ok && item.action !== "keep" ? await recordOrigin(ports, request, item) : cleaned;
    const ready = marked.ok && item.action === "empty" ? await createEmptyVolume(ports.host, document, item) : marked;
    if (!ready.ok) return ready;
    const done = item.action === "restore" || item.action === "overwrite" ? await restore(item) : ok(item);
    if (!done.ok) return done;
    const { comparison, ...rest } = done.value;
    items.push(comparison === "restored" ? { ...rest, action: "restore" } : done.value);
  }
  // Kept data comes last, because an attempt that follows an interruption needs its earlier origin.
  for (const item of plan.items.filter(({ action }) => action === "keep")) {
    const marked = await recordOrigin(ports, request, item);
    if (!marked.ok) return marked;
  }
  const source = mode === "none" ? undefined : toSourceDocument({ document, cluster: scope.cluster });
  await recordTakeover(ports, source, scope, plan.snapshots);
  return ok({ locked: [], items, warnings, ...(conflicts && { conflicts }) });
}
