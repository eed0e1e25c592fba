/** Uninstalls an add-on through k0s and waits until the cluster reports it gone. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { describeK0sFailure, waitForCondition, type K0sWaitContext } from "../service/control.ts";
import { HELM_WAIT_TIMEOUT_MS, readChartStates } from "./query.ts";
import { unblockChartDeletion } from "./repair.ts";
import { chartObjectRef, isChartDeletionStuck, type HelmRelease } from "./parse.ts";
import { parseKubectlListItems, type HelmReleaseVolume, findHelmReleaseVolumes } from "./volumes.ts";

async function listObjects(
  host: Host,
  kind: string,
  ...extraArgs: readonly string[]
): Promise<Result<readonly unknown[], AppError>> {
  const result = await runK0sCommand(host, ["kubectl", "get", kind, ...extraArgs, "-o", "json"]);
  if (result.exitCode !== 0) return fail("kubernetes", `k0s kubectl get ${kind}: ${describeK0sFailure(result)}`);
  const items = parseKubectlListItems(result.stdout);
  return items === undefined ? fail("kubernetes", `failed to parse the output of k0s kubectl get ${kind}`) : ok(items);
}

export async function readHelmReleaseVolumes(
  host: Host,
  release: HelmRelease,
): Promise<Result<readonly HelmReleaseVolume[], AppError>> {
  const claims = await listObjects(host, "persistentvolumeclaims", "-A");
  if (!claims.ok) return claims;
  const volumes = await listObjects(host, "persistentvolumes");
  return volumes.ok ? ok(findHelmReleaseVolumes(release, claims.value, volumes.value)) : volumes;
}

/**
 * Deletes an add-on's Chart object without waiting. A finalizer keeps the object until Helm has finished, even across a
 * k0s restart.
 */
export async function deleteChartObject(host: Host, name: string): Promise<Result<void, AppError>> {
  const { resource, namespace, name: object } = chartObjectRef(name);
  const args = ["kubectl", "delete", resource, object, "-n", namespace, "--wait=false", "--ignore-not-found"];
  const result = await runK0sCommand(host, args);
  return result.exitCode === 0
    ? ok(undefined)
    : fail("charts", `k0s kubectl delete chart ${name}: ${describeK0sFailure(result)}`);
}

/**
 * Waits until the add-on's Chart object and the volume claims that Helm deletes are gone. A failed query does not count
 * as gone.
 */
export function waitForAddonUninstalled(
  context: K0sWaitContext,
  name: string,
  release: HelmRelease,
): Promise<Result<void, AppError>> {
  const { host } = context;
  return waitForCondition(context, {
    what: `add-on ${name} to be uninstalled`,
    timeoutMs: HELM_WAIT_TIMEOUT_MS,
    probe: async () => {
      const charts = await readChartStates(host);
      if (!charts.ok) return ok(charts.error.message);
      const chart = charts.value.get(name);
      if (chart !== undefined) {
        if (chart.leavingSinceMs === undefined)
          return fail("installed-anew", `k0s recreated add-on ${name}, as it does whenever it starts`);
        const repaired = isChartDeletionStuck(chart) ? await unblockChartDeletion(host, name, chart) : ok(undefined);
        return ok(repaired.ok ? "helm is uninstalling it" : repaired.error.message);
      }
      const volumes = await readHelmReleaseVolumes(host, release);
      if (!volumes.ok) return ok(volumes.error.message);
      const remaining = volumes.value
        .filter(({ claimOnUninstall }) => claimOnUninstall === "deleted")
        .map(({ claim }) => claim);
      return ok(remaining.length === 0 ? undefined : `volume claim ${remaining.join(", ")} still exists`);
    },
  });
}
