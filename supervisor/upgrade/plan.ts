/** Describes the effects of starting another release, as shown to the operator beforehand. */
import { type InstalledRelease, k0sMinorDistance } from "../../lib/bundle/model.ts";
import type { Document } from "../../config/document.ts";
import type { ReleaseAnswer, UpgradePlan } from "../../api/upgrade.ts";
import { ON_DEMAND_BACKUP_DIR } from "../backup/model.ts";
import type { TrialRecord } from "./records.ts";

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
): TrialRecord["converts"] =>
  k0sMinorDistance(from, to) === 0 || document.role === "worker" ? undefined : (document.storage.type ?? "etcd");

const IRREVERSIBLE_EFFECTS = {
  sqlite: "once the release is marked good, Kubernetes can't go back to its older minor version",
  etcd: "once the newer k0s has started, this controller can't go back, by itself or by a rollback",
} as const;

interface PlanInput {
  readonly document: Document;
  readonly from: InstalledRelease;
  readonly to: InstalledRelease;
  /** The previous release, which staging overwrites. */
  readonly overwritten?: InstalledRelease | undefined;
}

export function planUpgrade({ document, from, to, overwritten }: PlanInput): UpgradePlan {
  const converts = findDatastoreToConvert(document, from, to);
  const pods = document.role === "controller" ? "" : " and its pods";
  const effects = [
    `the machine restarts; k0s${pods} stop until it is up again`,
    to.renderVersion !== from.renderVersion && "the configuration is rendered anew, before k0s starts",
    to.stateSchema > from.stateSchema && "the state database is added to; the older release still opens it",
    converts === "sqlite" && "the datastore is copied first; should the node go back, what was written since is lost",
  ];
  const oneWay = [
    overwritten !== undefined && `the previous release, ${overwritten.version}, is written over`,
    converts !== undefined && IRREVERSIBLE_EFFECTS[converts],
  ];
  return {
    from: toReleaseSummary(from),
    to: toReleaseSummary(to),
    k0s: k0sMinorDistance(from, to) !== 0 ? "minor" : from.k0sVersion === to.k0sVersion ? "same" : "patch",
    ...(converts !== undefined && { backupFolder: ON_DEMAND_BACKUP_DIR }),
    effects: effects.filter((line) => line !== false),
    oneWay: oneWay.filter((line) => line !== false),
  };
}
