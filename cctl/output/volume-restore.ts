import { type RestoreStage, formatVolumeRestoreItem } from "../../api/messages/volume-restore.ts";
import type { VolumeRestorePlan } from "../../api/volume-restore.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";

export function listVolumeRestoreLines(
  { items, warnings }: VolumeRestorePlan,
  node: string,
  stage: RestoreStage = "planned",
): readonly string[] {
  const isMissing = items.some(({ name, action }) => !name.startsWith("/") && ["no-copy", "skip"].includes(action));
  const kept = items.find(
    ({ action, comparison }) => comparison === "continues" || (comparison === "pending" && action === "restore"),
  );
  return [
    ...items.map((item) => formatVolumeRestoreItem(item, stage)),
    ...warnings.map((warning) => `warning: ${warning}`),
    ...(isMissing ? [`to start a claim without its data: cctl volume restore ${node} NAMESPACE/CLAIM --empty`] : []),
    ...(kept !== undefined && stage === "planned"
      ? [
          `to replace the data on the disk with its copy, even if it is newer, name it: --prefer ${shellQuote(`${kept.name}=backup`)}`,
        ]
      : []),
  ];
}
