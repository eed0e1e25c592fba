/** The parts of `cctl restore` that apply with `--rehearse`. */
import { formatVolumeRestoreItem } from "../../../api/messages/volume-restore.ts";
import type { RestoreAnswer } from "../../../api/restore.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import { formatPlanSection } from "../../output/plan-section.ts";
import { escapeControlChars, formatShortDuration } from "../../output/printable.ts";
import { formatRestoreComparison } from "../../output/restore-comparison.ts";
import { printIfText } from "../../shell/print-response.ts";
import { readClusterRecords } from "../../store/cluster-record.ts";
import { sharesMachines } from "../../store/cluster-select.ts";
import { formatAge, formatWarnings } from "./output.ts";
import { waitForRestoredWorkload } from "./wait.ts";
import { formatK0sChange } from "../../output/k0s-change.ts";

/** A machine that was wiped has a new fingerprint, but its cluster still expects it, so its addresses count too. */
export async function refuseClusterMachine(context: CctlContext, client: NodeClient): Promise<Result<void, AppError>> {
  const records = await readClusterRecords(context, undefined);
  if (!records.ok) return records;
  const status = await client.get("/v1/node");
  if (!status.ok) return status;
  const { pin } = client;
  const machine = { name: client.name, address: pin.address.replace(/^\[|\]?:\d+$/g, "") };
  const macs = status.value.json.macAddresses ?? [];
  const identities = [{ machine, pin }, ...macs.map((mac) => ({ machine: { name: client.name, mac } }))];
  const known = records.value.find(({ record }) => sharesMachines(record, identities, record.hubNetwork));
  if (known === undefined) return ok(undefined);
  return fail("rehearsal", `${client.label} is a machine of the cluster in ${known.path}`, {
    hint: "rehearse on a spare machine or VM that is in no cluster file",
  });
}

export function formatRehearsalPlan(
  label: string,
  { backup, k0s, rehearsal, lost, conflicts, warnings }: RestoreAnswer,
  nowMs: number,
  volumeLines: readonly string[],
): string {
  const age = formatAge(nowMs - Date.parse(backup.at));
  return [
    `rehearsal of a restore on ${label}; the original cluster is not changed`,
    escapeControlChars(
      `  from the backup of cluster ${backup.cluster} that ${backup.hostname} created at ${backup.at}, ${age}`,
    ),
    ...formatK0sChange(k0s, "  "),
    ...formatPlanSection("not restored", lost),
    ...formatRestoreComparison({ volumes: volumeLines, conflicts }),
    ...formatPlanSection("blocked", rehearsal?.blocked ?? []),
    ...formatPlanSection("the node itself may still reach", rehearsal?.reachable ?? []),
    ...formatWarnings(warnings),
    "",
  ].join("\n");
}

/** Waits for the workload, prints the verdict, and fails unless the workload runs and every volume has its data. */
export async function concludeRehearsal(
  context: CctlContext,
  client: NodeClient,
  { backup, volumeScope, rehearsal }: RestoreAnswer,
  timeoutMs: number,
): Promise<Result<void, AppError>> {
  printIfText(context, `waiting up to ${formatShortDuration(timeoutMs / 1000)} for the pods of the backup\n`);
  const running = await waitForRestoredWorkload(context, client, timeoutMs);
  if (!running.ok && running.error.code === "interrupted") return running;
  const volumes = await client.get("/v1/volume-restore");
  if (!volumes.ok) return volumes;
  const { items, warnings } = volumes.value.json;
  const ageOf = (at: string): string => formatAge(context.clock.nowMs() - Date.parse(at));
  const missing = [
    ...items.flatMap((item) =>
      ["restore", "overwrite", "empty"].includes(item.action) ? [] : formatVolumeRestoreItem(item),
    ),
    ...(running.ok ? [] : (running.error.details ?? [formatErrorOnOneLine(running.error)])),
  ];
  const isPassed = running.ok && missing.length === 0;
  const { stranded = [], alreadyDown = [], durationSeconds } = running.ok ? running.value : {};
  const time = durationSeconds === undefined ? "" : ` after ${formatShortDuration(durationSeconds)}`;
  const lines = [
    isPassed
      ? `rehearsal passed: the workload ran${time}`
      : `rehearsal FAILED: ${running.ok ? `the workload ran${time}, but without all of its data` : "the workload did not run"}`,
    ...formatPlanSection("came back", [
      `the objects of cluster ${backup.cluster}, from ${backup.at}, ${ageOf(backup.at)}`,
      ...items.flatMap((item) =>
        item.snapshot === undefined ? [] : `${formatVolumeRestoreItem(item)}, ${ageOf(item.snapshot.at)}`,
      ),
    ]),
    ...formatPlanSection("did not come back", missing),
    ...formatPlanSection("not tested", [
      ...(rehearsal?.untested ?? []),
      ...(volumeScope === undefined ? ["the data of volumes, because the document has no backup.volumes"] : []),
      ...items.flatMap((item) => (item.action === "empty" ? formatVolumeRestoreItem(item) : [])),
      ...alreadyDown.map((id) => `${id}: it was already down when the backup was made`),
      ...stranded.map((pod) => `${pod}: a further replica that cannot be scheduled on this one machine`),
    ]),
    ...formatWarnings(warnings),
    `The machine holds the cluster's keys and data. To end the rehearsal: cctl reset ${client.name} --destroy-cluster`,
  ];
  (context.output === "text" ? context.io.out : context.io.err)(`${lines.join("\n")}\n`);
  return isPassed ? ok(undefined) : fail("workload-missing", "the rehearsal did not bring everything back");
}
