/**
 * Decides what a rehearsal requires beyond a real restore. A real restore must finish without a workload that was already
 * down, but a rehearsal has to show that the backup brings back everything that is declared or labeled `include`.
 */
import { pollChartStates, readConfiguredCharts } from "../../k0s/charts/query.ts";
import type { MissingWorkload } from "../../k0s/workload/missing.ts";
import { selectRequired } from "../../k0s/workload/survey.ts";
import { createWorkloadLister } from "../../k0s/workload/watched.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";

export interface RestoreRequirements {
  /** The entries of the backup's `notRunning` that are not waited for. */
  readonly ignored: readonly string[];
  /** What the document declares and the cluster lacks altogether. */
  readonly absent: readonly MissingWorkload[];
}

/** Reverses `missingWorkloadKey`. */
export const idOfWorkloadKey = (key: string): string => key.replace(/ \(partly\)$/, "");

/** Helm removes the workloads of an installation that fails. */
async function findAbsentAddons(host: Host): Promise<Result<readonly MissingWorkload[], AppError>> {
  const names = [...(await readConfiguredCharts(host)).keys()];
  if (names.length === 0) return ok([]);
  const charts = await pollChartStates(host);
  if (!charts.ok) return charts;
  const absent = names.filter((name) => charts.value.get(name)?.released === undefined);
  return ok(absent.map((name) => ({ id: `add-on ${name}`, reason: "not installed" })));
}

export function createRehearsalRequirementsReader(host: Host, stacks: () => readonly string[]) {
  const listWorkloads = createWorkloadLister(host);
  return async (notRunning: readonly string[]): Promise<Result<RestoreRequirements, AppError>> => {
    const listed = await listWorkloads(stacks());
    const watched = listed.ok ? await selectRequired(host, listed.value) : listed;
    if (!watched.ok) return watched;
    const addons = await findAbsentAddons(host);
    if (!addons.ok) return addons;
    const required = new Set(watched.value.map(({ id }) => id));
    const notFound = watched.value.flatMap(({ id, status }) => (status ? [] : { id, reason: "not found" }));
    return ok({
      ignored: notRunning.filter((key) => !required.has(idOfWorkloadKey(key))),
      absent: [...addons.value, ...notFound],
    });
  };
}
