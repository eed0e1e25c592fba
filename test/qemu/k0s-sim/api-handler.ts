/**
 * Routes each Kubernetes API request to this controller, to the etcd leader or, at a virtual IP, to each controller in
 * turn.
 */
import { answerApi, bootstrapToken, identify, publicAnswer, refusal, UNAUTHORIZED } from "./api-server.ts";
import { callApi, forward, type KubeConfig } from "./api-client.ts";
import { issue } from "./certificates.ts";
import type { ClusterConfig } from "./config.ts";
import type { Cluster } from "./etcd/cluster.ts";
import { answerPod, refusedByWebhook } from "./konnectivity/answers.ts";
import { sharedAddresses, type Tunnel } from "./konnectivity/server.ts";
import type { Pki } from "./pki.ts";
import { pathOf, resourceOf, type KubeObject } from "./resources.ts";
import { answerSigning } from "./signing.ts";
import type { Store } from "./store.ts";
import type { Answer, Call } from "./tls-server.ts";

/**
 * The query parameter that marks a request forwarded by another controller. `balanced` means that this controller
 * should handle it; `written` means that its webhooks were already called.
 */
const HOP = "k0s-sim-hop";

export function createApiHandler(options: {
  readonly config: ClusterConfig;
  readonly store: Store;
  readonly cluster: Cluster;
  readonly pki: Pki;
  readonly tunnel: Tunnel;
  readonly admin: KubeConfig;
}): (call: Call) => Promise<Answer> {
  const { config, store, cluster, pki, tunnel, admin } = options;
  const virtualIps = sharedAddresses(config);
  let roundRobinIndex = 0;

  const keep = async (object: KubeObject): Promise<void> => {
    const server = cluster.leader()?.api;
    const resource = resourceOf(store.resources(), object);
    if (server === undefined || resource === undefined) {
      store.put(object);
      return;
    }
    const { status } = await callApi({ ...admin, server }, "POST", pathOf(resource, undefined), object);
    if (status >= 300) throw new Error(`the leader keeps no ${object.kind}: ${status}`);
  };

  const forwardTo = (server: string, call: Call, hop: "balanced" | "written"): Promise<Answer> => {
    const query = new URLSearchParams(call.query);
    query.set(HOP, hop);
    return forward({ ...admin, server }, { ...call, query });
  };

  /**
   * Handles the requests that need a tunnel back to the nodes. At a virtual IP, the k0s proxy distributes them
   * round-robin.
   */
  async function respondThroughAgent(call: Call): Promise<Answer | undefined> {
    const respondLocally = (): Answer | undefined =>
      answerPod(store, call, tunnel.hasAgent()) ?? refusedByWebhook(store, call, tunnel.hasAgent());
    if (!virtualIps.includes(call.localAddress) || call.query.has(HOP)) return respondLocally();
    const servers = [undefined, ...cluster.others()];
    const server = servers[(roundRobinIndex += 1) % servers.length];
    const needsAgent = answerPod(store, call, true) !== undefined || refusedByWebhook(store, call, false) !== undefined;
    if (server === undefined || !needsAgent) return respondLocally();
    return forwardTo(server, call, "balanced").catch(respondLocally);
  }

  return async (call) => {
    const healthResponse = publicAnswer(call.path, () => cluster.leader() !== undefined);
    if (healthResponse !== undefined) return identify(store, call) === undefined ? UNAUTHORIZED : healthResponse;
    const leader = cluster.leader();
    if (leader === undefined) return { status: 500, json: { message: "etcdserver: no leader" } };
    if (call.path === "/k0s-sim/kubelet-certificate" && call.method === "POST") {
      const isWorker = call.bearer !== undefined && bootstrapToken(store, call.bearer) === "worker";
      if (!isWorker) return { status: 401, json: { message: "Unauthorized" } };
      const pair = await issue(pki.ca, { commonName: `system:node:${call.body}`, organization: "system:nodes" });
      return { status: 201, json: pair };
    }
    const signed = await answerSigning({ ca: pki.ca, store, keep }, call);
    if (signed !== undefined) return signed;
    const identity = identify(store, call);
    if (identity?.groups.includes("system:masters") === true && call.query.get(HOP) !== "written") {
      const response = await respondThroughAgent(call);
      if (response !== undefined) return response;
    }
    if (leader.api === undefined || identity === undefined) return answerApi(store, call, identity);
    // Reads and writes both go to the leader, so the next reader sees each write, as with etcd. Authorization happens
    // on this controller.
    const refused = refusal(store, call, identity);
    return refused ?? (await forwardTo(leader.api, call, "written"));
  };
}
