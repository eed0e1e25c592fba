/** Describes what an apply does to the volumes. */
import type { Document } from "../../config/document.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import { VOLUMES_STORAGE_CLASS } from "./model.ts";

export function describeVolumesChange({ volumes: old }: Document, proposal: Document): readonly string[] {
  const { volumes: next, role } = proposal;
  if (role === "worker" || isSameJson(old, next)) return [];
  if (next === undefined) return [`k0s deletes the StorageClass ${VOLUMES_STORAGE_CLASS} and its provisioner`];
  return [
    old === undefined
      ? `${VOLUMES_STORAGE_CLASS} becomes the default StorageClass; every node needs the same volumes.path`
      : "the volume provisioner restarts; pods keep running",
  ];
}

/** The plan cannot name the claims, because only Helm renders the chart. */
export const describeDroppedClaims = (addon: string, hasVolumes: boolean): string =>
  hasVolumes
    ? `if ${addon} drops or renames a volume claim, ${VOLUMES_STORAGE_CLASS} keeps its data; another StorageClass may delete it`
    : `if ${addon} drops or renames a volume claim, its StorageClass may delete the data`;
