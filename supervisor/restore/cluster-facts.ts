/** What a backup records about the running cluster for a later restore. A field is absent where Kubernetes did not answer. */
import type { Manifest } from "../../backup/model.ts";
import { readCharts } from "../../k0s/charts/ask.ts";
import type { Host } from "../../kit/ports.ts";

export async function readClusterFacts(host: Host): Promise<Pick<Manifest, "addons" | "notRunning">> {
  const charts = await readCharts(host);
  return charts.ok ? { addons: [...charts.value.keys()] } : {};
}
