/** Gathers the evidence about one volume or named directory of a machine that is restored, and has it evaluated. */
import type { PrepareVolumeRestoreBody, VolumeRestoreItem, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { RepositoryDependencies } from "../volume-backup/model.ts";
import { isExcluded } from "../volume-backup/settings.ts";
import type { CopyChoice } from "./choose-copy.ts";
import {
  type DataOnDisk,
  type Decision,
  type RestoreIdentity,
  continuesCopy,
  decideRestore,
  isCopyRequested,
  isForeign,
  isLeftOutSince,
  isOwnWork,
} from "./compare.ts";
import { compareFiles, readDiskState } from "./inspect-disk.ts";
import { hasExistingData } from "./put-in-place.ts";
import { type RestoreTarget, isNamedDirectory, isSnapshotOf } from "./select.ts";

export interface MachineRestoreRequest extends PrepareVolumeRestoreBody {
  readonly document: Document;
  /** `preview`: the first boot has yet to set up the disks and the network. */
  readonly stage: "preview" | "first-boot" | "in-service";
  readonly identity?: RestoreIdentity;
}

/** Describes an item that was planned without the copies, which only the first boot can read. */
export function postponeDecision(item: VolumeRestoreItem, { prefer }: MachineRestoreRequest): VolumeRestoreItem {
  const { name, path, action, comparison } = item;
  const mayHaveData = action === "keep" || comparison === "pending";
  if (isCopyRequested(item, prefer)) return { name, path, action: mayHaveData ? "overwrite" : "restore" };
  return action === "empty" ? item : { name, path, action: "restore", ...(mayHaveData && { comparison: "pending" }) };
}

export async function planWithoutComparing(
  { host }: RepositoryDependencies,
  { document, mode, stage }: MachineRestoreRequest,
  target: RestoreTarget,
  { snapshot, conflict }: CopyChoice,
): Promise<Result<Decision, AppError>> {
  // In service, nothing keeps a pod off a named directory.
  const hasData = stage === "in-service" && isNamedDirectory(target) ? ok(true) : await hasExistingData(host, target);
  if (!hasData.ok) return hasData;
  if (hasData.value) return ok({ item: { ...target, action: "keep" } });
  if (isExcluded(document, target.name)) return ok({ item: { ...target, action: "empty", isExcluded: true } });
  if (snapshot !== undefined)
    return ok({ item: { ...target, action: "restore", snapshot }, ...(conflict && { conflict }) });
  return ok({ item: { ...target, action: mode === "none" ? "skip" : "no-copy" } });
}

export async function compareWithDisk(
  ports: RepositoryDependencies,
  { document, scope: { cluster, clusterId }, mode, passwords, prefer, stage, identity }: MachineRestoreRequest,
  target: RestoreTarget,
  { snapshot: copy, conflict: rivals, passedOver }: CopyChoice,
  snapshots: readonly VolumeSnapshot[],
): Promise<Result<Decision, AppError>> {
  const read = await readDiskState(ports.host, document, target);
  if (!read.ok) return read;
  // At the first boot, a disk that is still not mounted fails the restore of its directories.
  const disk = read.value.state === "unmounted" && stage !== "preview" ? ({ state: "missing" } as const) : read.value;
  const copies = snapshots.filter((each) => isSnapshotOf(target, each) && !passedOver.includes(each));
  const isConfirmed = copy !== undefined && isLeftOutSince(copy, snapshots);
  const exclusion = isExcluded(document, target.name) ? (isConfirmed ? "confirmed" : "unconfirmed") : undefined;
  const decide = (state: typeof disk, chosen = copy) =>
    ok(decideRestore({ target, clusterId, disk: state, copy: chosen, rivals, exclusion, prefer }));
  if (disk.state !== "data") return decide(disk);
  const { origin } = disk;
  // An earlier attempt of this rehearsal has replaced the origin that let it keep the data.
  if (origin?.isKept === true && isOwnWork(origin, identity) && prefer?.[target.name] === undefined)
    return ok({ item: { ...target, action: "keep" } });
  // With `readable`, an earlier attempt may have passed over a damaged copy.
  const restored = (mode === "readable" ? copies : copies.slice(0, 1)).find(({ id }) => id === origin?.snapshot);
  if (restored !== undefined && isOwnWork(origin, identity)) return decide({ ...disk, proof: "restored" }, restored);
  // Pods may have written to a volume that an earlier attempt has created empty.
  if (exclusion && isOwnWork(origin, identity) && origin?.snapshot === undefined && prefer?.[target.name] === "file")
    return ok({ item: { ...target, action: "keep" } });
  const isOfOthers = isForeign(origin, clusterId);
  const known: DataOnDisk = copy && !isOfOthers && continuesCopy(origin, copy) ? { ...disk, proof: "continues" } : disk;
  const isSettled =
    copy === undefined
      ? !isOfOthers
      : known.proof !== undefined && rivals === undefined && !isCopyRequested(target, prefer);
  if (isSettled) return decide(known);
  return decide({ ...(await compareFiles(ports, { document, cluster, passwords }, target, copy)), ...known });
}
