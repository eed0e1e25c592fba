/**
 * The stacks that k0s writes itself. It creates their directories at once and fills them a few seconds later, so the deployer
 * sees them empty first and prunes whatever the datastore has of them. Each is reduced to its ServiceAccount here.
 */
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { listConfiguredCharts, type SimClusterConfig, listConfiguredRepositories } from "../config.ts";
import { stringAtPath } from "../config-values.ts";
import { renderSimChartObject } from "../helm/template.ts";
import { readSimFault } from "../simulator.ts";
import { writeSimFileAtomically } from "../write-atomic.ts";

const FILL_DELAY_MS = 4000;
const CNI_FILES: Readonly<Record<string, readonly (readonly [string, string])[]>> = {
  kuberouter: [["kuberouter/kube-router.yaml", "kube-router"]],
  calico: [["calico/calico-ServiceAccount-calico-node.yaml", "calico-node"]],
};

/** k0s 1.35 applies its Chart objects from the directory `helm`; 1.36 applies them from memory. */
export const usesHelmStackDirectory = (): boolean => readSimFault("helm-directory") !== undefined;

function chartFiles(config: SimClusterConfig): readonly (readonly [string, unknown])[] {
  return listConfiguredCharts(config).flatMap((chart) => {
    const repository = listConfiguredRepositories(config).find(({ name }) => name === chart.chartname.split("/")[0]);
    const rendered = renderSimChartObject(chart, repository);
    return rendered.isRead ? [[`helm/0_helm_extension_${chart.name}.yaml`, rendered.object] as const] : [];
  });
}

/** Creates the directories, and returns the function that fills them once it is time. */
export function createBuiltInStacks(root: string, config: SimClusterConfig, nowMs: () => number): () => void {
  const helm = usesHelmStackDirectory() ? ["helm"] : [];
  for (const name of ["calico", "calico_init", "coredns", "kubeproxy", "kuberouter", ...helm])
    mkdirSync(join(root, name), { recursive: true });
  let dueMs: number | undefined = nowMs() + FILL_DELAY_MS;
  return () => {
    if (dueMs === undefined || nowMs() < dueMs) return;
    dueMs = undefined;
    const accounts = [
      ["coredns/coredns.yaml", "coredns"] as const,
      ["kubeproxy/kube-proxy.yaml", "kube-proxy"] as const,
      ...(CNI_FILES[stringAtPath(config, "spec", "network", "provider")] ?? []),
    ].map(
      ([file, name]) =>
        [file, { apiVersion: "v1", kind: "ServiceAccount", metadata: { name, namespace: "kube-system" } }] as const,
    );
    for (const name of helm.flatMap((each) => readdirSync(join(root, each)))) rmSync(join(root, "helm", name));
    for (const [file, object] of [...accounts, ...(helm.length > 0 ? chartFiles(config) : [])])
      writeSimFileAtomically(join(root, file), `${JSON.stringify(object)}\n`, 0o644);
  };
}
