/** Releases the pods' volumes on all machines, because any machine may hold the data of another one's volumes. */
import { POD_VOLUMES_ROUTE, type PodVolumesAnswer, RELEASE_POD_VOLUMES_ROUTE } from "../../../api/volumes.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import type { CctlContext } from "../../cli/context.ts";
import { POWER_OFF_TIMEOUT_MS, getWithDeadline } from "../../actions/power-off.ts";
import type { RunningMachine, ShutdownRun } from "./model.ts";
import { isShuttingDown } from "./plan.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { printProgress } from "../../engine/progress.ts";

const POLL_INTERVAL_MS = 2_000;

/** Fails if a machine's state is unknown. A release that failed is only a warning, because a dead volume stays dead. */
export async function releaseClusterVolumes(
  run: ShutdownRun,
  machines: readonly RunningMachine[],
): Promise<Result<void, AppError>> {
  const selected = await selectMachinesToRelease(run, machines);
  if (!selected.ok) return selected;
  if (selected.value.length === 0) return ok(undefined);
  printProgress(run.context, "stopping k0s and the pods that use volumes, and unmounting the volumes");
  const requested = await runOnEach(selected.value, async (machine) => {
    const response = await machine.client.post(RELEASE_POD_VOLUMES_ROUTE, {});
    if (response.ok) run.changes.set(machine, "k0s", "told to stop");
    return response;
  });
  const released = requested.ok ? await runOnEach(selected.value, (each) => waitForRelease(run, each)) : requested;
  if (released.ok) return released;
  return fail(
    released.error.code,
    "failed to release the volumes; no machine was powered off, but k0s may be stopped",
    {
      cause: released.error,
      hint: "run the same command again to continue, or run cctl reboot NAME for each machine to resume service",
    },
  );
}

/**
 * Selects no machine if the cluster has no volumes, and otherwise the controllers too. A running control plane would
 * take the storage pods of a node without a kubelet out of their Services, and later evict them.
 */
async function selectMachinesToRelease(
  { context }: ShutdownRun,
  machines: readonly RunningMachine[],
): Promise<Result<readonly RunningMachine[], AppError>> {
  const found = new Map<RunningMachine, PodVolumesAnswer>();
  const members = machines.filter((machine) => machine.status.role !== undefined && !isShuttingDown(machine));
  const read = await runOnEach(members, async (machine) => {
    const volumes = await readVolumes(context, machine);
    return volumes.ok ? ok(found.set(machine, volumes.value)) : volumes;
  });
  if (!read.ok)
    return fail(read.error.code, "failed to list the volumes; nothing was shut down", { cause: read.error });
  return ok([...found.values()].some(({ mounted }) => mounted) ? [...found.keys()] : []);
}

async function waitForRelease(
  { context, warn }: ShutdownRun,
  machine: RunningMachine,
): Promise<Result<void, AppError>> {
  const { name } = machine;
  const { signal } = context.io;
  const volumes = await pollUntil(
    context.clock,
    { intervalMs: POLL_INTERVAL_MS, timeoutMs: POWER_OFF_TIMEOUT_MS, signal },
    () => readVolumes(context, machine),
    (result) => result.ok && result.value.release !== "pending",
  );
  if (signal.aborted) return fail("interrupted", "interrupted");
  if (!volumes.ok) return volumes;
  if (volumes.value.release === "pending")
    return fail("timeout", `${name} has not finished after ${POWER_OFF_TIMEOUT_MS / 60_000} min`);
  if (volumes.value.release === "failed")
    warn(
      `${name} failed to release a volume, whose last writes may be lost; after the next boot, run cctl logs ${machine.address} corium-release-volumes --previous`,
    );
  return ok(undefined);
}

async function readVolumes(
  context: CctlContext,
  { address }: RunningMachine,
): Promise<Result<PodVolumesAnswer, AppError>> {
  const response = await getWithDeadline(context, address, POD_VOLUMES_ROUTE);
  return response.ok ? ok(response.value.json) : response;
}

/** Runs a task for every machine, and returns the first failure. */
async function runOnEach(
  machines: readonly RunningMachine[],
  task: (machine: RunningMachine) => Promise<Result<unknown, AppError>>,
): Promise<Result<void, AppError>> {
  return (await mapConcurrently(machines, task)).find((result) => !result.ok) ?? ok(undefined);
}
