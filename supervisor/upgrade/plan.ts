/** Describes the effects of starting another release, as shown to the operator beforehand. */
import { type InstalledRelease, k0sMinorDistance } from "../../lib/bundle/model.ts";
import type { Document } from "../../config/document.ts";
import type { ReleaseAnswer, UpgradePlan } from "../../api/upgrade.ts";
import { listSlotArgs } from "../../boot/slot-args.ts";
import { ON_DEMAND_BACKUP_DIR } from "../backup/model.ts";
import type { FailedKernelArgs, TrialBootRecord } from "./records.ts";

export const toReleaseSummary = ({ version, digest, k0sVersion }: InstalledRelease): ReleaseAnswer => ({
  version,
  digest,
  k0sVersion,
});

/**
 * Returns the kind of datastore that a different k0s minor version will open. Returns undefined on a worker or if the
 * minor version is unchanged.
 */
export const findDatastoreToConvert = (
  document: Document,
  from: InstalledRelease,
  to: InstalledRelease,
): TrialBootRecord["converts"] =>
  k0sMinorDistance(from, to) === 0 || document.role === "worker" ? undefined : (document.storage.type ?? "etcd");

const IRREVERSIBLE_EFFECTS = {
  sqlite: "once the release is marked good, Kubernetes cannot be rolled back to the older minor version",
  etcd: "once the newer k0s has started, this controller cannot be rolled back, automatically or manually",
} as const;

interface PlanInput {
  readonly document: Document;
  readonly from: InstalledRelease;
  readonly to: InstalledRelease;
  /** The release in the other slot, if it is overwritten. */
  readonly overwritten?: InstalledRelease | undefined;
  readonly isOverwrittenStaged?: boolean;
  readonly kernelArgs?: KernelArgsChange;
  /** What the operator must know about the images that the new k0s needs. */
  readonly imageNotice?: string | undefined;
}

/** The `args` of the running slot and of the slot to try, and the last ones that failed a trial boot. */
interface KernelArgsChange {
  readonly from: string;
  readonly to: string;
  readonly failure?: FailedKernelArgs | undefined;
}

function describeKernelArgsChange({ from, to, failure }: KernelArgsChange): readonly (string | false)[] {
  const [before, after] = [listSlotArgs(from), listSlotArgs(to)];
  const added = after.filter((argument) => !before.includes(argument));
  const removed = before.filter((argument) => !after.includes(argument));
  return [
    added.length > 0 && `kernel arguments added: ${added.join(" ")}`,
    removed.length > 0 && `kernel arguments removed: ${removed.join(" ")}`,
    added.length + removed.length === 0 && `the kernel arguments will be: ${after.join(" ") || "none"}`,
    failure?.args === to && `these arguments failed an earlier trial boot: ${failure.reason}`,
  ];
}

function describeOverwrittenSlot({ from, overwritten, isOverwrittenStaged }: PlanInput): string | false {
  if (overwritten === undefined) return false;
  if (overwritten.digest === from.digest) return "the slot with the previous kernel arguments is overwritten";
  return `the ${isOverwrittenStaged === true ? "staged" : "previous"} release, ${overwritten.version}, is overwritten`;
}

export function planUpgrade(input: PlanInput): UpgradePlan {
  const { document, from, to, kernelArgs } = input;
  const converts = findDatastoreToConvert(document, from, to);
  const pods = document.role === "controller" ? "" : " and its pods";
  const effects = [
    ...(kernelArgs === undefined ? [] : describeKernelArgsChange(kernelArgs)),
    `the machine reboots; k0s${pods} will be down until it is back up`,
    to.renderVersion !== from.renderVersion && "the configuration files are rendered again before k0s starts",
    to.stateSchema > from.stateSchema && "the state database schema is extended; the older release can still open it",
    converts === "sqlite" &&
      "the datastore is copied first; if the node rolls back, changes made after the copy are lost",
    input.imageNotice !== undefined && input.imageNotice,
  ];
  const oneWay = [describeOverwrittenSlot(input), converts !== undefined && IRREVERSIBLE_EFFECTS[converts]];
  return {
    from: toReleaseSummary(from),
    to: toReleaseSummary(to),
    k0s: k0sMinorDistance(from, to) !== 0 ? "minor" : from.k0sVersion === to.k0sVersion ? "same" : "patch",
    ...(converts !== undefined && { backupFolder: ON_DEMAND_BACKUP_DIR }),
    effects: effects.filter((line) => line !== false),
    oneWay: oneWay.filter((line) => line !== false),
  };
}
