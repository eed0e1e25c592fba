/** Replaces the pods that use the node's own network. They read its address only when they start, as kube-router does. */
import type { Host } from "../../lib/core/ports.ts";
import { queryNodePods, requestWithKubeconfig } from "../membership/query.ts";
import { KUBELET_KUBECONFIG_PATH } from "../paths.ts";

const TIMEOUT_MS = 10_000;

export interface HostNetworkPod {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
}

/** Lists the node's host-network pods that a controller would create again. Returns undefined if the query fails. */
export async function listReplaceableHostNetworkPods(
  host: Host,
  node: string,
): Promise<readonly HostNetworkPod[] | undefined> {
  return (await queryNodePods(host, node))
    ?.filter((pod) => pod.isOnHostNetwork === true && !pod.isBatch && !pod.isLeaving)
    .filter(({ namespace, name, workload }) => workload !== `${namespace}/Pod/${name}`)
    .map(({ namespace, name, uid }) => ({ namespace, name, uid }));
}

/** Evicts a pod with the kubelet's credentials. Returns true if it is leaving, is gone or has been replaced. */
export async function evictPod(host: Host, { namespace, name, uid }: HostNetworkPod): Promise<boolean> {
  const eviction = {
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { namespace, name },
    deleteOptions: { preconditions: { uid } },
  };
  const path = `/api/v1/namespaces/${namespace}/pods/${name}/eviction`;
  const request = { timeoutMs: TIMEOUT_MS, post: JSON.stringify(eviction) };
  const response = await requestWithKubeconfig(host, KUBELET_KUBECONFIG_PATH, path, request);
  return response?.ok === true && [200, 201, 404, 409].includes(response.value.status);
}
