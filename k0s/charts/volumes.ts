/** A volume claim of a Helm release, and what happens to it when the release is uninstalled. */
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";
import { VOLUMES_STORAGE_CLASS } from "../volumes/model.ts";
import type { HelmRelease } from "./parse.ts";

export interface HelmReleaseVolume {
  /** The PersistentVolumeClaim, as `NAMESPACE/NAME`. */
  readonly claim: string;
  /**
   * What an uninstall does to the claim. Helm deletes the claims it created, and a claim with an owner is deleted if
   * its owner is.
   */
  readonly claimOnUninstall: "deleted" | "with-owner" | "kept";
  /** True if the PersistentVolume's reclaim policy is `Retain`, so that the data outlives the claim. */
  readonly isRetained: boolean;
  /** True for a claim of the default StorageClass, whose node keeps the data for a while after its deletion. */
  readonly isLocal?: true;
  /** The name of the PersistentVolume. Absent if the claim is not bound, and therefore has no data. */
  readonly volume?: string;
}

/** Returns the items from `k0s kubectl get KIND -o json`, or undefined for any other output. */
export function parseKubectlListItems(stdout: string): readonly unknown[] | undefined {
  const items = getValueAtPath(parseJson(stdout), ["items"]);
  return Array.isArray(items) ? items : undefined;
}

/**
 * Finds the volume claims of a release. Helm annotates the claims it creates. A StatefulSet's claims are not annotated
 * and are recognized by their pods' labels.
 */
export function findHelmReleaseVolumes(
  { name, namespace }: Pick<HelmRelease, "name" | "namespace">,
  claims: readonly unknown[],
  volumes: readonly unknown[],
): readonly HelmReleaseVolume[] {
  return claims.flatMap((claim): HelmReleaseVolume[] => {
    const meta = (...path: string[]): unknown => getValueAtPath(claim, ["metadata", ...path]);
    const isCreatedByHelm =
      meta("annotations", "meta.helm.sh/release-name") === name &&
      meta("annotations", "meta.helm.sh/release-namespace") === namespace;
    const isLabelled = ["app.kubernetes.io/instance", "release"].some((label) => meta("labels", label) === name);
    if (!isCreatedByHelm && !(isLabelled && meta("namespace") === namespace)) return [];
    const isDeleted = isCreatedByHelm && meta("annotations", "helm.sh/resource-policy") !== "keep";
    const volume = getValueAtPath(claim, ["spec", "volumeName"]);
    const bound = volumes.find((each) => getValueAtPath(each, ["metadata", "name"]) === volume);
    return [
      {
        claim: `${String(meta("namespace"))}/${String(meta("name"))}`,
        claimOnUninstall: isDeleted ? "deleted" : meta("ownerReferences") === undefined ? "kept" : "with-owner",
        isRetained: getValueAtPath(bound, ["spec", "persistentVolumeReclaimPolicy"]) === "Retain",
        ...(getValueAtPath(claim, ["spec", "storageClassName"]) === VOLUMES_STORAGE_CLASS && { isLocal: true }),
        ...(typeof volume === "string" && volume !== "" && { volume }),
      },
    ];
  });
}

export function describeVolumeAfterUninstall({
  claim,
  claimOnUninstall,
  isRetained,
  isLocal,
}: HelmReleaseVolume): string {
  if (claimOnUninstall === "kept") return `volume claim ${claim} and its data are kept`;
  const fate = claimOnUninstall === "deleted" ? "is deleted" : "is deleted if its owner is deleted";
  const loss = isLocal
    ? "its data is ERASED after seven days, or earlier for lack of space"
    : "its data is then PERMANENTLY LOST";
  return `volume claim ${claim} ${fate}, and ${isRetained ? "its volume is retained" : loss}`;
}
