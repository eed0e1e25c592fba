/** The guards and the verdict of `--rehearse`, for `cctl restore` and `cctl cluster apply`. */
import { formatVolumeRestoreItem } from "../../../api/messages/volume-restore.ts";
import type { RestoreAnswer } from "../../../api/restore.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import { formatPlanSection } from "../../output/plan-section.ts";
import { formatShortDuration } from "../../output/printable.ts";
import { printIfText } from "../../shell/print-response.ts";
import { readClusterRecords } from "../../store/cluster-record.ts";
import { type MachineWithPin, sharesMachines } from "../../store/cluster-select.ts";
import { formatAge, formatWarnings } from "./output.ts";
import { waitForRestoredWorkload } from "./wait.ts";

export const NOT_A_SPARE_HINT = "rehearse on a spare machine or VM that is in no cluster file";

/** A machine that was wiped has a new fingerprint, but its cluster still expects it, so its addresses count too. */
export async function refuseClusterMachine(context: CctlContext, client: NodeClient): Promise<Result<void, AppError>> {
  const status = await client.get("/v1/node");
  if (!status.ok) return status;
  const { pin, name, label } = client;
  const machine = { name, address: pin.address.replace(/^\[|\]?:\d+$/g, "") };
  const macs = status.value.json.macAddresses;
  return refuseRecordedMachine(context, label, [{ machine, pin }, ...macs.map((mac) => ({ machine: { name, mac } }))]);
}

/** Fails if the record of any cluster has a machine with one of these identities. */
export async function refuseRecordedMachine(
  context: CctlContext,
  label: string,
  identities: readonly MachineWithPin[],
): Promise<Result<void, AppError>> {
  const records = await readClusterRecords(context, undefined);
  if (!records.ok) return records;
  const known = records.value.find(({ record }) => sharesMachines(record, identities, record.hubNetwork));
  if (known === undefined) return ok(undefined);
  return fail("rehearsal", `${label} is a machine of the cluster in ${known.path}`, { hint: NOT_A_SPARE_HINT });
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
