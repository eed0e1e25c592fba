import { renderMachineDocuments } from "../../config/cluster/render.ts";
import { checkClusterFileOffline } from "../../offline/check-cluster-file.ts";
import { buildClusterFileText, buildFactsWithAllKeys } from "../support/cluster-files.ts";
import { type Benchmark, median, timeInterleaved } from "./model.ts";

function measure(count: number): string {
  const text = buildClusterFileText(count);
  const validate = () => checkClusterFileOffline(text, { file: "cluster.yaml", nowMs: Date.now() });
  const { cluster } = validate();
  if (cluster === undefined) throw new Error("the benchmark's cluster file is invalid");
  const facts = buildFactsWithAllKeys(cluster);
  const render = () => renderMachineDocuments(cluster, facts);
  const rendered = render();
  const bytes = rendered.ok ? rendered.value.reduce((sum, document) => sum + document.text.length, 0) : 0;
  const [validateMs, renderMs] = timeInterleaved(5, [validate, render]).map((times) => median(times).toFixed(0));
  return `${count} machines: validate ${validateMs} ms, render ${renderMs} ms, output ${(bytes / 1000).toFixed(0)} kB`;
}

export const clusterFileBenchmark: Benchmark = {
  name: "cluster-file",
  title: "validating and rendering a cluster file with a full mesh, in one process, median of five runs",
  run: async () => [20, 200].map(measure),
};
