/**
 * Uninstalls an add-on as an operation, after showing which volumes it will delete. A later apply can then remove the
 * add-on from the document.
 */
import type { RemoveAddonAnswer } from "../../api/cluster.ts";
import type { ErasedVolume } from "../../api/volume-backup.ts";
import { readChartStates } from "../../k0s/charts/query.ts";
import type { HelmRelease } from "../../k0s/charts/parse.ts";
import { deleteChartObject, readHelmReleaseVolumes, waitForAddonUninstalled } from "../../k0s/charts/uninstall.ts";
import { type HelmReleaseVolume, describeVolumeAfterUninstall } from "../../k0s/charts/volumes.ts";
import { parseVolumeDirectory } from "../../k0s/volumes/model.ts";
import { listClusterVolumes } from "../../k0s/volumes/persistent-volumes.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { Requester } from "../../api/records.ts";
import {
  type OperationStartResult,
  beginOperation,
  operationBusyResult,
  type OperationHandle,
  type OperationRunnerDependencies,
} from "../../state/runner.ts";

const STEPS = {
  uninstall: { id: "addon:uninstall", title: "uninstall the add-on through k0s" },
  gone: { id: "addon:gone", title: "verify that the add-on is removed" },
} as const;

const NEXT_STEP_HINT =
  "remove the add-on from the document and apply it to every controller, or k0s reinstalls the add-on when it next starts";

export interface AddonRemovalPlan {
  readonly name: string;
  readonly release: HelmRelease;
  readonly answer: RemoveAddonAnswer;
}

async function locateErasedVolumes(
  host: Host,
  claims: readonly HelmReleaseVolume[],
): Promise<Result<readonly ErasedVolume[], AppError>> {
  const erased = claims.filter((each) => each.claimOnUninstall !== "kept" && !each.isRetained && each.volume);
  const local = erased.length === 0 ? ok([]) : await listClusterVolumes(host);
  if (!local.ok) return local;
  return ok(
    erased.map(({ claim: name, volume }) => {
      const found = local.value.find(({ path }) => parseVolumeDirectory(path)?.volume === volume);
      return { name, ...(found ?? { obstacle: "Corium copies only the volumes of its own StorageClass" }) };
    }),
  );
}

export async function planAddonRemoval(host: Host, name: string): Promise<Result<AddonRemovalPlan, AppError>> {
  const charts = await readChartStates(host);
  if (!charts.ok) return charts;
  const chart = charts.value.get(name);
  const release = chart?.released ?? chart?.wanted;
  if (release === undefined) {
    const hint = `installed add-ons: ${[...charts.value.keys()].join(", ") || "none"}`;
    return fail("no-addon", `add-on ${JSON.stringify(name)} not found in the cluster`, { hint });
  }
  const found = await readHelmReleaseVolumes(host, release);
  if (!found.ok) return found;
  const volumes = found.value.map(describeVolumeAfterUninstall).toSorted();
  const erased = await locateErasedVolumes(host, found.value);
  if (!erased.ok) return erased;
  const answer: RemoveAddonAnswer = {
    status: "planned",
    volumes,
    erasedVolumes: erased.value,
    steps: Object.values(STEPS),
    consequences: [
      `Helm deletes everything that release ${release.name} in ${release.namespace} created; if that includes a namespace or a CRD, all of its objects are deleted too, including volumes not listed here`,
      "restarting k0s can reinstall the add-on, but deleted data is not restored",
      `afterward, ${NEXT_STEP_HINT}`,
    ],
    confirmation: sha256Of(JSON.stringify([name, release, volumes])),
  };
  return ok({ name, release, answer });
}

export function startAddonRemoval(
  ports: OperationRunnerDependencies & { readonly host: Host; readonly version: string },
  planned: AddonRemovalPlan,
  requester: Requester,
): OperationStartResult {
  const run = beginOperation(ports, "addon-remove", requester, Object.values(STEPS));
  if (!run.ok) return operationBusyResult(run.error);
  return { kind: "begun", operation: run.value.id, ended: remove(ports.host, run.value, planned) };
}

async function remove(host: Host, run: OperationHandle, { name, release }: AddonRemovalPlan): Promise<void> {
  const deleted = await run.step(STEPS.uninstall, () => deleteChartObject(host, name));
  const wait = () => waitForAddonUninstalled({ host, report: run.report }, name, release);
  const gone = deleted.ok ? await run.step(STEPS.gone, wait) : deleted;
  if (gone.ok)
    return run.succeed({
      kind: "addon-removed",
      severity: "info",
      message: `add-on ${name} was uninstalled; ${NEXT_STEP_HINT}`,
    });
  run.fail(formatError(gone.error), { kind: "addon-remove-failed", severity: "error", message: gone.error.message });
}
