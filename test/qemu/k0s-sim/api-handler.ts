/**
 * Routes each Kubernetes API request to this controller, to the etcd leader or, at a virtual IP, to each controller in
 * turn.
 */
import {
  handleResourceRequest,
  findBootstrapTokenRole,
  authenticateSimCaller,
  handleHealthOrVersion,
  findAuthorizationFailure,
  UNAUTHORIZED_RESPONSE,
} from "./api-server.ts";
import { callSimApi, forwardSimRequest, type SimKubeConfig } from "./api-client.ts";
import { issueSimCertificate } from "./certificates.ts";
import type { SimClusterConfig } from "./config.ts";
import type { SimEtcdCluster } from "./etcd/cluster.ts";
import { handlePodLogsOrExec, findWebhookFailure } from "./konnectivity/tunneled-requests.ts";
import { listConfiguredVirtualIps, type SimKonnectivityTunnel } from "./konnectivity/server.ts";
import type { SimClusterPki } from "./pki.ts";
import { buildResourcePath, findResourceTypeOfObject, type SimKubeObject } from "./resources.ts";
import { handleCsrCreation } from "./signing.ts";
import type { SimObjectStore } from "./store.ts";
import type { SimHttpResponse, SimHttpRequest } from "./tls-server.ts";

/**
 * The query parameter that marks a request forwarded by another controller. `balanced` means that this controller
 * should handle it; `written` means that its webhooks were already called.
 */
const HOP = "k0s-sim-hop";

export function createSimApiHandler(options: {
  readonly config: SimClusterConfig;
  readonly store: SimObjectStore;
  readonly cluster: SimEtcdCluster;
  readonly pki: SimClusterPki;
  readonly tunnel: SimKonnectivityTunnel;
  readonly admin: SimKubeConfig;
}): (call: SimHttpRequest) => Promise<SimHttpResponse> {
  const { config, store, cluster, pki, tunnel, admin } = options;
  const virtualIps = listConfiguredVirtualIps(config);
  let roundRobinIndex = 0;

  const keep = async (object: SimKubeObject): Promise<void> => {
    const server = cluster.leader()?.api;
    const resource = findResourceTypeOfObject(store.resources(), object);
    if (server === undefined || resource === undefined) {
      store.put(object);
      return;
    }
    const { status } = await callSimApi({ ...admin, server }, "POST", buildResourcePath(resource, undefined), object);
    if (status >= 300) throw new Error(`the leader keeps no ${object.kind}: ${status}`);
  };

  const forwardTo = (server: string, call: SimHttpRequest, hop: "balanced" | "written"): Promise<SimHttpResponse> => {
    const query = new URLSearchParams(call.query);
    query.set(HOP, hop);
    return forwardSimRequest({ ...admin, server }, { ...call, query });
  };

  /**
   * Handles the requests that need a tunnel back to the nodes. At a virtual IP, the k0s proxy distributes them
   * round-robin.
   */
  async function respondThroughAgent(call: SimHttpRequest): Promise<SimHttpResponse | undefined> {
    const respondLocally = (): SimHttpResponse | undefined =>
      handlePodLogsOrExec(store, call, tunnel.hasAgent()) ?? findWebhookFailure(store, call, tunnel.hasAgent());
    if (!virtualIps.includes(call.localAddress) || call.query.has(HOP)) return respondLocally();
    const servers = [undefined, ...cluster.others()];
    const server = servers[(roundRobinIndex += 1) % servers.length];
    const needsAgent =
      handlePodLogsOrExec(store, call, true) !== undefined || findWebhookFailure(store, call, false) !== undefined;
    if (server === undefined || !needsAgent) return respondLocally();
    return forwardTo(server, call, "balanced").catch(respondLocally);
  }

  return async (call) => {
    const healthResponse = handleHealthOrVersion(call.path, () => cluster.leader() !== undefined);
    if (healthResponse !== undefined)
      return authenticateSimCaller(store, call) === undefined ? UNAUTHORIZED_RESPONSE : healthResponse;
    const leader = cluster.leader();
    if (leader === undefined) return { status: 500, json: { message: "etcdserver: no leader" } };
    if (call.path === "/k0s-sim/kubelet-certificate" && call.method === "POST") {
      const isWorker = call.bearer !== undefined && findBootstrapTokenRole(store, call.bearer) === "worker";
      if (!isWorker) return { status: 401, json: { message: "Unauthorized" } };
      const pair = await issueSimCertificate(pki.ca, {
        commonName: `system:node:${call.body}`,
        organization: "system:nodes",
      });
      return { status: 201, json: pair };
    }
    const signed = await handleCsrCreation({ ca: pki.ca, store, keep }, call);
    if (signed !== undefined) return signed;
    const identity = authenticateSimCaller(store, call);
    if (identity?.groups.includes("system:masters") === true && call.query.get(HOP) !== "written") {
      const response = await respondThroughAgent(call);
      if (response !== undefined) return response;
    }
    if (leader.api === undefined || identity === undefined) return handleResourceRequest(store, call, identity);
    // Reads and writes both go to the leader, so the next reader sees each write, as with etcd. Authorization happens
    // on this controller.
    const refused = findAuthorizationFailure(store, call, identity);
    return refused ?? (await forwardTo(leader.api, call, "written"));
  };
}
