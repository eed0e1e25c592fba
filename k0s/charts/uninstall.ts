/** Uninstalls an add-on through k0s and waits until the cluster reports it gone. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callK0s } from "../call.ts";
import { failureOf, waitFor, type Waiting } from "../service/control.ts";
import { CHARTS_TIMEOUT_MS, readCharts } from "./ask.ts";
import { letGo } from "./mend.ts";
import { chartRef, isStuckLeaving, type Release } from "./parse.ts";
import { parseItems, type ReleaseVolume, volumesOf } from "./volumes.ts";

async function listObjects(
  host: Host,
  kind: string,
  ...extraArgs: readonly string[]
): Promise<Result<readonly unknown[], AppError>> {
  const result = await callK0s(host, ["kubectl", "get", kind, ...extraArgs, "-o", "json"]);
  if (result.exitCode !== 0) return fail("kubernetes", `k0s kubectl get ${kind}: ${failureOf(result)}`);
  const items = parseItems(result.stdout);
  return items === undefined ? fail("kubernetes", `k0s kubectl get ${kind} printed something else`) : ok(items);
}

export async function readVolumes(host: Host, release: Release): Promise<Result<readonly ReleaseVolume[], AppError>> {
  const claims = await listObjects(host, "persistentvolumeclaims", "-A");
  if (!claims.ok) return claims;
  const volumes = await listObjects(host, "persistentvolumes");
  return volumes.ok ? ok(volumesOf(release, claims.value, volumes.value)) : volumes;
}

/**
 * Deletes an add-on's Chart object without waiting. A finalizer keeps the object until Helm has finished, even across a
 * k0s restart.
 */
export async function deleteChart(host: Host, name: string): Promise<Result<void, AppError>> {
  const { resource, namespace, name: object } = chartRef(name);
  const args = ["kubectl", "delete", resource, object, "-n", namespace, "--wait=false", "--ignore-not-found"];
  const result = await callK0s(host, args);
  return result.exitCode === 0
    ? ok(undefined)
    : fail("charts", `k0s kubectl delete chart ${name}: ${failureOf(result)}`);
}

/**
 * Waits until the add-on's Chart object and the volume claims that Helm deletes are gone. A failed query does not count
 * as gone.
 */
export function waitUntilGone(context: Waiting, name: string, release: Release): Promise<Result<void, AppError>> {
  const { host } = context;
  return waitFor(context, {
    what: `add-on ${name} to be gone`,
    timeoutMs: CHARTS_TIMEOUT_MS,
    probe: async () => {
      const charts = await readCharts(host);
      if (!charts.ok) return ok(charts.error.message);
      const chart = charts.value.get(name);
      if (chart !== undefined) {
        if (chart.leavingSinceMs === undefined)
          return fail("installed-anew", `k0s has made add-on ${name} anew, as it does when it starts`);
        const repaired = isStuckLeaving(chart) ? await letGo(host, name, chart) : ok(undefined);
        return ok(repaired.ok ? "helm uninstalls it" : repaired.error.message);
      }
      const volumes = await readVolumes(host, release);
      if (!volumes.ok) return ok(volumes.error.message);
      const remaining = volumes.value.filter(({ claimFate }) => claimFate === "deleted").map(({ claim }) => claim);
      return ok(remaining.length === 0 ? undefined : `volume claim ${remaining.join(", ")} is still there`);
    },
  });
}
