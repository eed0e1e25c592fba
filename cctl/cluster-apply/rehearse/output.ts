/** Formats the plan of a rehearsal from a cluster file. */
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import { formatSize } from "../../../lib/core/size.ts";
import type { CctlContext } from "../../cli/context.ts";
import { formatRehearsalPlan, formatWarnings } from "../../commands/restore/output.ts";
import { formatFirstBootPlan } from "../../output/first-boot.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { listVolumeRestoreLines } from "../../output/volume-restore.ts";
import { describeTrust, toLines } from "../output.ts";
import type { PlannedRehearsal } from "./discover.ts";

export const findRefusal = ({ problems, installation }: PlannedRehearsal): AppError | undefined =>
  problems.length + (installation?.answer.firstBoot?.problems.length ?? 0) === 0
    ? undefined
    : appError("refused", "the plan of the rehearsal was refused");

export function formatPlan({ clock, paint }: CctlContext, plan: PlannedRehearsal): string {
  const { spare, backup, preview, volumes, installation, conflicts, warnings } = plan;
  const { label, name } = spare.client;
  const summary = backup && { ...backup.manifest, cluster: backup.manifest.cluster.name };
  const volumeLines = volumes === undefined ? [] : listVolumeRestoreLines(volumes, name);
  const restore =
    summary === undefined
      ? [`rehearsal of a restore on ${label}`, ...formatWarnings(warnings), ""].join("\n")
      : formatRehearsalPlan(
          label,
          { lost: [], ...preview, backup: summary, conflicts, warnings },
          clock.nowMs(),
          volumeLines,
        );
  const secretNames = Object.keys(plan.secrets).join(", ");
  const details = [
    `trusted: ${describeTrust(spare.trust)}`,
    ...(backup === undefined ? [] : [`backup: ${backup.name} (${backup.place}); its checksums are correct`]),
    ...(secretNames === "" ? [] : [`secrets: ${secretNames}`]),
    ...plan.bundles.map((file) => `image bundle ${file.name}: ${file.path} (${formatSize(file.sizeBytes)})`),
  ].map((line) => escapeControlChars(line));
  const firstBoot = installation?.answer.firstBoot;
  const lines = [
    `${paint(escapeControlChars(label), "bold")}: ${installation ? "install, then rehearse" : "rehearse"}`,
    ...[...details, ...(firstBoot === undefined ? [] : formatFirstBootPlan(firstBoot, paint))].map(
      (line) => `  ${line}`,
    ),
    ...toLines(plan.problems).map((line) => paint(escapeControlChars(line), "red")),
  ];
  return `${restore}\n${lines.join("\n")}\n`;
}

/** The JSON has neither documents nor secrets. */
export function toPlanJson(plan: PlannedRehearsal): object {
  const { backup, preview, volumes, conflicts, installation, bundles } = plan;
  return {
    ...(backup && {
      restore: {
        backup: backup.name,
        place: backup.place,
        at: backup.manifest.at,
        hostname: backup.manifest.hostname,
        clusterID: backup.manifest.cluster.id,
        k0s: preview?.k0s,
        lost: preview?.lost ?? [],
      },
    }),
    rehearsal: preview?.rehearsal,
    installation: installation?.answer.firstBoot,
    imageBundles: bundles.map(({ name, path }) => ({ name, path })),
    volumeData: volumes,
    ...(conflicts.length > 0 && { conflicts }),
    warnings: plan.warnings,
    problems: toLines(plan.problems),
  };
}
