/** Copies the volumes of applications on their machines, before the applications change. */
import type { RecordedCopy } from "../../api/application-changes.ts";
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import { fail } from "../../lib/core/app-error.ts";
import { collectResults, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { runVolumeTaskOnNode } from "../actions/volume-backup.ts";
import type { Known, LiveNode } from "../engine/model.ts";
import type { Run } from "../engine/run.ts";
import { mapConcurrently } from "../nodes/many-nodes.ts";
import type { ApplicationPhase, ReachableVolume } from "./model.ts";
import { WITHOUT_COPY_HINT } from "./plan.ts";
import { listHeldSnapshots, updateRecord } from "./records.ts";

/** After this long, the node's refusal of a second task ends the wait. */
const BUSY_WAIT = { intervalMs: 2_000, timeoutMs: 30 * 60_000 } as const;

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
  { label, client }: LiveNode,
  volumes: readonly ReachableVolume[],
  held: readonly string[],
): Promise<Known<readonly RecordedCopy[]>> {
  const onWait = (): void => report(label, "waiting for its running backup or check of the volumes");
  await pollUntil(
    context.clock,
    { ...BUSY_WAIT, signal: context.io.signal, onWait },
    () => client.get("/v1/volume-backup"),
    (status) => !status.ok || !status.value.json.isRunning,
  );
  report(label, `copying ${volumes.map(({ name }) => name).join(", ")}`);
  const done = await runVolumeTaskOnNode(context, client, "copy", { paths: volumes.map(({ path }) => path), held });
  if (!done.ok) return fail(done.error.code, `failed to copy the volumes on ${label}`, { cause: done.error });
  const { at = "", volumes: results = [] } = done.value.lastCopy ?? {};
  return collectResults(
    volumes.map(({ name, node, path }): Known<RecordedCopy> => {
      const { good, isEmpty } = results.find((result) => result.path === path) ?? {};
      if (isEmpty === true) return ok({ name, node, path, at });
      if (good === undefined) return fail("backup", `${label} made no copy of ${name}`);
      return ok({ name, node, path, snapshot: good.snapshot, at: good.at });
    }),
  );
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
