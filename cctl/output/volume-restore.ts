import { type RestoreStage, formatVolumeRestoreItem } from "../../api/messages/volume-restore.ts";
import type { VolumeRestorePlan } from "../../api/volume-restore.ts";

export function listVolumeRestoreLines(
  { items, warnings }: VolumeRestorePlan,
  node: string,
  stage: RestoreStage = "planned",
): readonly string[] {
  const isMissing = items.some(({ name, action }) => !name.startsWith("/") && ["no-copy", "skip"].includes(action));
  return [
    ...items.map((item) => formatVolumeRestoreItem(item, stage)),
    ...warnings.map((warning) => `warning: ${warning}`),
    ...(isMissing ? [`to start a claim without its data: cctl volume restore ${node} NAMESPACE/CLAIM --empty`] : []),
  ];
}
