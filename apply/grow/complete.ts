/** The steps of a growth beyond writing files: waiting until the endpoint and the node's load balancer work. */
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { k0sUnitNameOf } from "../../k0s/argv.ts";
import { isNodeLocalLbEnabled, isNodeLocalLbMissing, probeNodeLocalLb } from "../../k0s/balancer.ts";
import { buildClusterConfig } from "../../k0s/cluster-config.ts";
import { requestWithKubeconfig } from "../../k0s/membership/query.ts";
import { ADMIN_KUBECONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { type K0sWaitContext, restartK0sAndWait, waitForCondition } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";

const REQUEST_TIMEOUT_MS = 10_000;
export const ENDPOINT_TIMEOUT_MS = 3 * 60_000;
/**
 * The balancer's image may have to be pulled first. A worker without it waits this long for its restart and again for
 * its rollback, which together must fit into the time that the other nodes wait for their confirmation.
 */
export const GROWTH_TIMEOUT_MS = 10 * 60_000;
const BALANCER_HINT =
  "with ha, a node that runs pods needs k0s's Envoy image: allow the node to pull it, or add it to an image bundle";

/** A worker reaches the cluster only through its balancer, so without one its k0s already times out while starting. */
export const withWorkerTimeoutHint = (error: AppError): AppError =>
  error.code === "timeout" ? { ...error, hint: [BALANCER_HINT, error.hint ?? []].flat().join("; ") } : error;

interface GrowingNode extends Pick<AppliedConfigBaseline, "hostname" | "k0sVersion"> {
  readonly document: Document;
  readonly endpoint: string;
}

/**
 * Returns why this node cannot use its cluster at the endpoint, or undefined if it can. The request trusts only the
 * cluster's CA, so another cluster at that address does not pass.
 */
export async function explainEndpointUnusable(
  host: Host,
  { role, hostname, endpoint }: Pick<Document, "role"> & Pick<GrowingNode, "hostname" | "endpoint">,
): Promise<string | undefined> {
  const [kubeconfig, path] =
    role === "worker"
      ? [KUBELET_KUBECONFIG_PATH, `/api/v1/nodes/${hostname.toLowerCase()}`]
      : [ADMIN_KUBECONFIG_PATH, "/readyz"];
  const request = { timeoutMs: REQUEST_TIMEOUT_MS, serverHost: endpoint };
  const response = await requestWithKubeconfig(host, kubeconfig, path, request);
  if (response === undefined) return `${kubeconfig} is missing or has no certificate`;
  if (!response.ok) return response.error.message;
  return response.value.status === 200 ? undefined : `the API server responded with status ${response.value.status}`;
}

/** Runs after the restart and before the growth is recorded, so a failure rolls it back. */
export async function waitForNewEndpoint(context: K0sWaitContext, node: GrowingNode): Promise<Result<void, AppError>> {
  const { host } = context;
  const { document, endpoint, k0sVersion } = node;
  const setting = ["spec", "network", "nodeLocalLoadBalancing", "enabled"];
  const enablesBalancers =
    document.role !== "worker" && getValueAtPath(buildClusterConfig(document, {}), setting) === true;
  const reached = await waitForCondition(context, {
    what: `the cluster to respond at ${endpoint}`,
    timeoutMs: ENDPOINT_TIMEOUT_MS,
    probe: async () => {
      const reason = await explainEndpointUnusable(host, { ...node, ...document });
      if (reason !== undefined || !enablesBalancers) return ok(reason);
      // A worker reads this setting only when it starts, so it must be published before the first one restarts.
      const isPublished = await isNodeLocalLbEnabled(host, k0sVersion, ADMIN_KUBECONFIG_PATH);
      return ok(isPublished === true ? undefined : "k0s has not published the new settings for workers yet");
    },
  });
  return !reached.ok || document.role === "controller" ? reached : waitForBalancer(context, node);
}

/** Waits until the node-local load balancer responds, if the cluster enables one. */
async function waitForBalancer(
  context: K0sWaitContext,
  { document, k0sVersion }: GrowingNode,
): Promise<Result<void, AppError>> {
  const { host } = context;
  // A controller's own kubelet may have started before the controller published the setting.
  if ((await isNodeLocalLbMissing(host, k0sVersion)) === true) {
    const restarted = await restartK0sAndWait(context, { unit: k0sUnitNameOf(document) });
    if (!restarted.ok) return restarted;
  }
  const waited = await waitForCondition(context, {
    what: "the node's load balancer",
    timeoutMs: GROWTH_TIMEOUT_MS,
    probe: async () => {
      const response = await probeNodeLocalLb(host);
      if (response !== undefined) return ok(response.ok ? undefined : response.error.message);
      return ok((await isNodeLocalLbMissing(host, k0sVersion)) === false ? undefined : "k0s has not started it");
    },
  });
  return waited.ok || document.role === "worker" ? waited : err({ ...waited.error, hint: BALANCER_HINT });
}
