/** The volumes of a helm release, and what becomes of each when it is uninstalled. */
import { parseJson } from "../../lib/core/json.ts";
import { valueAt } from "../merge.ts";
import type { Release } from "./parse.ts";

export interface ReleaseVolume {
  /** `NAMESPACE/NAME` of its PersistentVolumeClaim. */
  readonly claim: string;
  /** Helm deletes what it made; what has an owner goes if that does. */
  readonly claimFate: "deleted" | "with-owner" | "kept";
  /** Its PersistentVolume says `Retain`: the data outlasts the claim. */
  readonly isRetained: boolean;
}

/** What `k0s kubectl get KIND -o json` lists; undefined for anything else. */
export function parseItems(stdout: string): readonly unknown[] | undefined {
  const items = valueAt(parseJson(stdout), ["items"]);
  return Array.isArray(items) ? items : undefined;
}

/** Helm marks what it made. The claims of a StatefulSet are not among that, and have only the labels of its pods. */
export function volumesOf(
  { name, namespace }: Pick<Release, "name" | "namespace">,
  claims: readonly unknown[],
  volumes: readonly unknown[],
): readonly ReleaseVolume[] {
  return claims.flatMap((claim): ReleaseVolume[] => {
    const meta = (...path: string[]): unknown => valueAt(claim, ["metadata", ...path]);
    const isHelms =
      meta("annotations", "meta.helm.sh/release-name") === name &&
      meta("annotations", "meta.helm.sh/release-namespace") === namespace;
    const isLabelled = ["app.kubernetes.io/instance", "release"].some((label) => meta("labels", label) === name);
    if (!isHelms && !(isLabelled && meta("namespace") === namespace)) return [];
    const isDeleted = isHelms && meta("annotations", "helm.sh/resource-policy") !== "keep";
    const bound = volumes.find(
      (each) => valueAt(each, ["metadata", "name"]) === valueAt(claim, ["spec", "volumeName"]),
    );
    return [
      {
        claim: `${String(meta("namespace"))}/${String(meta("name"))}`,
        claimFate: isDeleted ? "deleted" : meta("ownerReferences") === undefined ? "kept" : "with-owner",
        isRetained: valueAt(bound, ["spec", "persistentVolumeReclaimPolicy"]) === "Retain",
      },
    ];
  });
}

export function describeVolume({ claim, claimFate, isRetained }: ReleaseVolume): string {
  if (claimFate === "kept") return `volume claim ${claim} stays, with its data`;
  const goes = claimFate === "deleted" ? "is deleted" : "is deleted if its owner is";
  return `volume claim ${claim} ${goes}, and ${isRetained ? "its volume is retained" : "its data is then LOST FOR GOOD"}`;
}
