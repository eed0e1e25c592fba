/** Copies the volumes of applications on their machines, before the applications change. */
import type { RecordedCopy } from "../../api/application-changes.ts";
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import { fail } from "../../lib/core/app-error.ts";
import { collectResults, ok } from "../../lib/core/result.ts";
import { copyVolumesOnNode } from "../actions/volume-backup.ts";
import type { Known, LiveNode } from "../engine/model.ts";
import type { Run } from "../engine/run.ts";
import { mapConcurrently } from "../nodes/many-nodes.ts";
import type { ApplicationPhase, ReachableVolume } from "./model.ts";
import { WITHOUT_COPY_HINT } from "./plan.ts";
import { listHeldSnapshots, updateRecord } from "./records.ts";

/** The machines copy at the same time, so that the copies are as close together as they can be. */
export async function copyVolumes(run: Run, volumes: readonly ReachableVolume[]): Promise<Known<RecordedCopy[]>> {
  const held = await listHeldSnapshots(run);
  if (!held.ok) return held;
  const distinct = new Map(volumes.map((volume) => [`${volume.node}:${volume.path}`, volume]));
  const groups = [...Map.groupBy(distinct.values(), ({ machine }) => machine)];
  const copied = collectResults(
    await mapConcurrently(groups, ([machine, own]) => copyOnMachine(run, machine, own, held.value)),
  );
  return copied.ok ? ok(copied.value.flat()) : copied;
}

async function copyOnMachine(
  { context, report }: Run,
  machine: LiveNode,
  volumes: readonly ReachableVolume[],
  held: readonly string[],
): Promise<Known<readonly RecordedCopy[]>> {
  const copied = await copyVolumesOnNode(context, machine, volumes, { held }, (text) => report(machine.label, text));
  const node = volumes[0]?.node ?? "";
  return copied.ok ? ok(copied.value.map((copy) => ({ ...copy, node }))) : copied;
}

/** Selects the copies of `volumes`, and names them in the result of the run. */
export function reportCopies(
  { changes }: Run,
  volumes: readonly ReachableVolume[],
  copies: readonly RecordedCopy[],
): readonly RecordedCopy[] {
  return volumes.flatMap(({ machine, node, path }) => {
    const copy = copies.find((each) => each.node === node && each.path === path);
    if (copy?.snapshot !== undefined)
      changes.set(machine, `${copy.name} copied`, `as snapshot ${formatSnapshotId({ id: copy.snapshot })}`);
    return copy ?? [];
  });
}

export async function executeCopies(
  run: Run,
  { applications }: ApplicationPhase<"copy-volumes">,
): Promise<Known<unknown>> {
  const refuse = ({ error }: Extract<Known<never>, { ok: false }>): Known<never> =>
    fail(error.code, "the volumes were not copied, so the add-ons and manifests were not changed", {
      cause: error,
      hint: `fix the cause and run the same command again; ${WITHOUT_COPY_HINT}`,
    });
  const copied = await copyVolumes(
    run,
    applications.flatMap(({ volumes }) => volumes),
  );
  if (!copied.ok) return refuse(copied);
  for (const { name, volumes, change } of applications) {
    const copies = reportCopies(run, volumes, copied.value);
    const recorded = change && (await updateRecord(run, name, (earlier) => [{ ...change, copies }, ...earlier]));
    if (recorded?.ok === false) return refuse(recorded);
  }
  return ok(undefined);
}
