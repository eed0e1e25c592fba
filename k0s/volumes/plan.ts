/** Describes what an apply and a reset do to the volumes. */
import type { Document } from "../../config/document.ts";
import { type AppError, flattenError } from "../../lib/core/app-error.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import type { Result } from "../../lib/core/result.ts";
import { type LocalVolume, VOLUMES_STORAGE_CLASS, formatClaimName } from "./model.ts";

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

export interface VolumesBeforeReset {
  readonly directory: string;
  readonly isOnDataDisk: boolean;
  /** A failure does not prevent the reset, which may be the only way to get rid of a dead disk. */
  readonly listed: Result<readonly LocalVolume[], AppError>;
}

/** Returns one line for each claim, for the section of the reset plan that applies to it. */
export function describeVolumesAfterReset(
  volumes: VolumesBeforeReset | undefined,
  reset: { readonly isWipingDisks: boolean; readonly isFormattingSystem: boolean },
): { readonly erased: readonly string[]; readonly kept: readonly string[] } {
  if (volumes === undefined) return { erased: [], kept: [] };
  const { directory, isOnDataDisk, listed } = volumes;
  const lines = listed.ok
    ? listed.value.map((volume) => `the data of volume claim ${formatClaimName(volume)}, in ${volume.path}`)
    : [`the data of all volume claims in ${directory}; they cannot be named: ${flattenError(listed.error).message}`];
  const isErased = isOnDataDisk ? reset.isWipingDisks : reset.isFormattingSystem;
  if (!isErased) return { erased: [], kept: lines.map((line) => `on this machine only: ${line}`) };
  const condition = isOnDataDisk && !listed.ok ? "if their disk is connected: " : "";
  return { erased: lines.map((line) => `${condition}${line}`), kept: [] };
}
