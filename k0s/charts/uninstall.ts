/** Has k0s uninstall an add-on, and looks until the cluster says that it is gone. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callK0s } from "../call.ts";
import { failureOf, waitFor, type Waiting } from "../service/control.ts";
import { CHARTS_TIMEOUT_MS, readCharts } from "./ask.ts";
import { letGo } from "./mend.ts";
import { chartRef, isStuckLeaving, type Release } from "./parse.ts";
import { parseItems, type ReleaseVolume, volumesOf } from "./volumes.ts";

async function list(
  host: Host,
  kind: string,
  ...more: readonly string[]
): Promise<Result<readonly unknown[], AppError>> {
  const ran = await callK0s(host, ["kubectl", "get", kind, ...more, "-o", "json"]);
  if (ran.exitCode !== 0) return fail("kubernetes", `k0s kubectl get ${kind}: ${failureOf(ran)}`);
  const items = parseItems(ran.stdout);
  return items === undefined ? fail("kubernetes", `k0s kubectl get ${kind} printed something else`) : ok(items);
}

export async function readVolumes(host: Host, release: Release): Promise<Result<readonly ReleaseVolume[], AppError>> {
  const claims = await list(host, "persistentvolumeclaims", "-A");
  if (!claims.ok) return claims;
  const volumes = await list(host, "persistentvolumes");
  return volumes.ok ? ok(volumesOf(release, claims.value, volumes.value)) : volumes;
}

/** A finalizer keeps the object until helm is through, also over a restart of k0s. */
export async function deleteChart(host: Host, name: string): Promise<Result<void, AppError>> {
  const { resource, namespace, name: object } = chartRef(name);
  const args = ["kubectl", "delete", resource, object, "-n", namespace, "--wait=false", "--ignore-not-found"];
  const ran = await callK0s(host, args);
  return ran.exitCode === 0 ? ok(undefined) : fail("charts", `k0s kubectl delete chart ${name}: ${failureOf(ran)}`);
}

/** Until neither its Chart object is there, nor a claim that helm deletes. A cluster that does not answer proves nothing. */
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
        const helped = isStuckLeaving(chart) ? await letGo(host, name, chart) : ok(undefined);
        return ok(helped.ok ? "helm uninstalls it" : helped.error.message);
      }
      const volumes = await readVolumes(host, release);
      if (!volumes.ok) return ok(volumes.error.message);
      const left = volumes.value.filter(({ claimFate }) => claimFate === "deleted").map(({ claim }) => claim);
      return ok(left.length === 0 ? undefined : `volume claim ${left.join(", ")} is still there`);
    },
  });
}
