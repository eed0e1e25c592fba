/**
 * Uninstalls an add-on as an operation, after showing which volumes it will delete. A later apply can then remove the
 * add-on from the document.
 */
import type { RemoveAddonAnswer } from "../../api/cluster.ts";
import { readChartStates } from "../../k0s/charts/query.ts";
import type { HelmRelease } from "../../k0s/charts/parse.ts";
import { deleteChart, readReleaseVolumes, waitForAddonUninstalled } from "../../k0s/charts/uninstall.ts";
import { describeVolumeAfterUninstall } from "../../k0s/charts/volumes.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { Requester } from "../../state/model.ts";
import {
  type OperationStartResult,
  beginOperation,
  operationBusyResult,
  type OperationHandle,
  type OperationRunnerPorts,
} from "../../state/runner.ts";

const STEPS = {
  uninstall: { id: "addon:uninstall", title: "have k0s uninstall it" },
  gone: { id: "addon:gone", title: "make sure that it is gone" },
} as const;

const NEXT_STEP_HINT =
  "take it out of the document and apply that, to every controller: until then a start of k0s installs it anew";

export interface AddonRemovalPlan {
  readonly name: string;
  readonly release: HelmRelease;
  readonly answer: RemoveAddonAnswer;
}

export async function planAddonRemoval(host: Host, name: string): Promise<Result<AddonRemovalPlan, AppError>> {
  const charts = await readChartStates(host);
  if (!charts.ok) return charts;
  const chart = charts.value.get(name);
  const release = chart?.released ?? chart?.wanted;
  if (release === undefined) {
    const hint = `it has: ${[...charts.value.keys()].join(", ") || "none"}`;
    return fail("no-addon", `the cluster has no add-on ${JSON.stringify(name)}`, { hint });
  }
  const found = await readReleaseVolumes(host, release);
  if (!found.ok) return found;
  const volumes = found.value.map(describeVolumeAfterUninstall).toSorted();
  const answer: RemoveAddonAnswer = {
    status: "planned",
    volumes,
    steps: Object.values(STEPS),
    consequences: [
      `helm deletes what release ${release.name} in ${release.namespace} made; with a namespace or a kind of object among that goes all that is in it or of it, also volumes that are not named here`,
      "it can be installed again by a restart of k0s, but what was deleted does not come back",
      `afterwards ${NEXT_STEP_HINT}`,
    ],
    confirmation: sha256Of(JSON.stringify([name, release, volumes])),
  };
  return ok({ name, release, answer });
}

export function startAddonRemoval(
  ports: OperationRunnerPorts & { readonly host: Host; readonly version: string },
  planned: AddonRemovalPlan,
  requester: Requester,
): OperationStartResult {
  const run = beginOperation(ports, "addon-remove", requester, Object.values(STEPS));
  if (!run.ok) return operationBusyResult(run.error);
  return { kind: "begun", operation: run.value.id, ended: remove(ports.host, run.value, planned) };
}

async function remove(host: Host, run: OperationHandle, { name, release }: AddonRemovalPlan): Promise<void> {
  const deleted = await run.step(STEPS.uninstall, () => deleteChart(host, name));
  const wait = () => waitForAddonUninstalled({ host, report: run.report }, name, release);
  const gone = deleted.ok ? await run.step(STEPS.gone, wait) : deleted;
  if (gone.ok)
    return run.succeed({
      kind: "addon-removed",
      severity: "info",
      message: `add-on ${name} is gone; ${NEXT_STEP_HINT}`,
    });
  run.fail(formatError(gone.error), { kind: "addon-remove-failed", severity: "error", message: gone.error.message });
}
