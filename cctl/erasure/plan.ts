/**
 * Decides what happens to the volumes that a command erases: each gets a safety copy first, or the command is refused
 * without `--no-backup`. Every command that erases a volume plans it here.
 */
import type { RemoveAddonAnswer } from "../../api/cluster.ts";
import type { ErasedVolume, VolumeBackupStatus } from "../../api/volume-backup.ts";
import type { ResetAnswer } from "../../api/wire.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { NodeClient } from "../client/client.ts";
import { formatPlanSection } from "../output/plan-section.ts";

export interface VolumeHolder {
  readonly label: string;
  readonly client: NodeClient;
  /** Undefined if the machine has neither volumes nor their backups. */
  readonly backup: VolumeBackupStatus | undefined;
}

export interface VolumeAtRisk extends ErasedVolume {
  /** Absent if the volume's machine does not respond. */
  readonly holder?: VolumeHolder | undefined;
}

export interface SafetyCopy {
  readonly name: string;
  readonly path: string;
  readonly holder: VolumeHolder;
}

export interface ErasurePlan {
  readonly copies: readonly SafetyCopy[];
  /** The volumes that are erased without a copy. */
  readonly uncopied: readonly { readonly name: string; readonly reason: string }[];
  readonly error: AppError | undefined;
}

export const NO_BACKUP_HINT = "to erase the data without a copy, pass --no-backup";

/** Returns the copy, or why there can be none. */
function planCopy({ name, path, obstacle, holder }: VolumeAtRisk): SafetyCopy | string {
  if (obstacle !== undefined) return obstacle;
  if (holder === undefined || path === undefined) return "its machine is not in your node list, or does not respond";
  const { label, backup } = holder;
  if (backup?.schedule === undefined) return `${label} does not back up volumes; add a backup block with a destination`;
  if (backup.volumes.some((each) => each.path === path && each.isExcluded === true))
    return "backup.volumes.exclude leaves it out";
  if (backup.makesSafetyCopies !== true) return `the release on ${label} is too old; upgrade it with \`cctl upgrade\``;
  return { name, path, holder };
}

export function planErasure(volumes: readonly VolumeAtRisk[], skipsBackup: boolean): ErasurePlan {
  const outcomes = volumes.map((volume) => ({
    name: volume.name,
    copy: skipsBackup ? "--no-backup was passed" : planCopy(volume),
  }));
  const copies = outcomes.flatMap(({ copy }) => (typeof copy === "string" ? [] : copy));
  const uncopied = outcomes.flatMap(({ name, copy }) => (typeof copy === "string" ? { name, reason: copy } : []));
  if (skipsBackup || uncopied.length === 0) return { copies, uncopied, error: undefined };
  const error = appError("no-backup", `refusing to erase ${formatNames(uncopied)} without a copy`, {
    hint: `fix the cause that the plan names; ${NO_BACKUP_HINT}`,
  });
  return { copies, uncopied, error };
}

const formatNames = (volumes: readonly { readonly name: string }[]): string =>
  volumes.map(({ name }) => name).join(", ");

export const formatErasurePlan = ({ copies, uncopied }: ErasurePlan): readonly string[] =>
  formatPlanSection("safety copies", [
    ...copies.map(({ name }) => `${name}: copied before it is erased; only --snapshot restores that copy`),
    ...uncopied.map(({ name, reason }) => `${name}: NO COPY is made: ${reason}`),
  ]);

/** Returns the clauses that name the volumes in a question. `copied` are those that the command copies in another way. */
export function describeErasure(
  { copies, uncopied }: Omit<ErasurePlan, "error">,
  copied: readonly { readonly name: string }[] = [],
): readonly string[] {
  const saved = [...copied, ...copies];
  return [
    ...(saved.length === 0 ? [] : [`erase ${formatNames(saved)} after a copy`]),
    ...(uncopied.length === 0 ? [] : [`erase ${formatNames(uncopied)} WITHOUT A COPY`]),
  ];
}

/** A node of 0.2.2 or earlier names the volumes only in the sentences of its plan. */
export const listVolumesErasedByReset = ({ erasedVolumes, erased }: ResetAnswer): readonly ErasedVolume[] =>
  erasedVolumes ??
  erased.flatMap((line): ErasedVolume | [] => {
    const [, name, path] = /^the data of volume claim (\S+), in (\S+)$/.exec(line) ?? [];
    if (name !== undefined && path !== undefined) return { name, path };
    const directory = /the data of all volume claims in (\S+);/.exec(line)?.[1];
    return directory === undefined ? [] : { name: `the claims in ${directory}`, obstacle: "they cannot be listed" };
  });

export const listVolumesErasedWithAddon = ({ erasedVolumes, volumes }: RemoveAddonAnswer): readonly ErasedVolume[] =>
  erasedVolumes ??
  volumes.flatMap((line) => {
    const name = /^volume claim (\S+) .*PERMANENTLY LOST$/.exec(line)?.[1];
    return name ? { name, obstacle: "the controller's release is too old; upgrade it with `cctl upgrade`" } : [];
  });
