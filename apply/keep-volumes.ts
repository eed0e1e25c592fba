/** Makes sure that the volumes of add-ons are guarded before Helm runs, and finds those that were kept afterward. */
import { describeKeptVolume } from "../api/messages/kept-volumes.ts";
import { requestAsAdmin } from "../k0s/membership/query.ts";
import type { KeptVolume } from "../k0s/volumes/keep/model.ts";
import { publishKeptVolumes } from "../k0s/volumes/keep/node-annotation.ts";
import { reconcileVolumes } from "../k0s/volumes/keep/reconcile.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { type Result, ok } from "../lib/core/result.ts";
import { pollUntil } from "../lib/wait/poll.ts";
import type { PlannedApply } from "./service/model.ts";

type Change = Pick<PlannedApply, "running" | "proposal"> & {
  readonly plan: Pick<PlannedApply["plan"], "charts" | "restarts">;
};

const RETRIES = { intervalMs: 2_000, maxAttempts: 3 };
const READYZ_TIMEOUT_MS = 10_000;

/** Any start of k0s may upgrade an add-on: one whose version is not pinned yet, or whose last attempt failed. */
const mayRunHelm = ({ running, proposal, plan }: Change): boolean =>
  running.volumes !== undefined && running.role !== "worker" && proposal.addons.length > 0 && plan.restarts.length > 0;

async function isClusterResponding(host: Host): Promise<boolean> {
  const request = { timeoutMs: READYZ_TIMEOUT_MS };
  const response = await requestAsAdmin(host, "/readyz", request);
  return response.ok && response.value.status === 200;
}

/**
 * Refuses to change an installed add-on while a volume may lack its guard. An apply that changes none, or that finds
 * k0s down, may be the repair, so it relies on the guards that the watch has set earlier.
 */
export async function guardVolumesBeforeApply(host: Host, change: Change): Promise<Result<void, AppError>> {
  if (!mayRunHelm(change) || (await reconcileVolumes(host)).ok) return ok(undefined);
  const upgraded = change.running.addons.map(({ name }) => name).filter((name) => change.plan.charts.includes(name));
  if (upgraded.length === 0 || !(await isClusterResponding(host))) return ok(undefined);
  const reconcile = () => reconcileVolumes(host);
  const retried = await pollUntil(host.clock, RETRIES, reconcile, (result) => result.ok);
  if (retried.ok) return ok(undefined);
  return fail("volumes", `failed to protect the volumes before the upgrade of ${upgraded.join(", ")}`, {
    cause: retried.error,
    hint: "check the cluster with `cctl status`, and apply again; an apply that changes no add-on is not refused",
  });
}

/** Returns the kept volumes of the add-ons that the apply has changed. If that fails, the watch reports them later. */
export async function findKeptVolumesAfterApply(host: Host, change: Change): Promise<readonly KeptVolume[]> {
  const reconciled = mayRunHelm(change) ? await reconcileVolumes(host) : undefined;
  if (reconciled?.ok !== true) return [];
  const { kept } = reconciled.value;
  await publishKeptVolumes(host, kept);
  return kept.filter(({ addon }) => change.plan.charts.includes(addon));
}

export function addKeptVolumesToError(error: AppError, kept: readonly KeptVolume[]): AppError {
  if (kept.length === 0) return error;
  return { ...error, details: [...(error.details ?? []), ...kept.map(describeKeptVolume)] };
}
