/** Who answers a call of the API: this controller, the one that leads etcd, or, at a shared address, each in its turn. */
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

/** The header of a call that another controller has passed on: `balanced` for this one to answer, `written` with its webhooks asked. */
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
  const shared = sharedAddresses(config);
  let turn = 0;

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

  const passOn = (server: string, call: Call, hop: "balanced" | "written"): Promise<Answer> => {
    const query = new URLSearchParams(call.query);
    query.set(HOP, hop);
    return forward({ ...admin, server }, { ...call, query });
  };

  /** What only a way back to the nodes can answer. At a shared address k0s's proxy gives the calls to all in turn. */
  async function answerThroughAgent(call: Call): Promise<Answer | undefined> {
    const answer = (): Answer | undefined =>
      answerPod(store, call, tunnel.hasAgent()) ?? refusedByWebhook(store, call, tunnel.hasAgent());
    if (!shared.includes(call.localAddress) || call.query.has(HOP)) return answer();
    const servers = [undefined, ...cluster.others()];
    const server = servers[(turn += 1) % servers.length];
    const isAsked = answerPod(store, call, true) !== undefined || refusedByWebhook(store, call, false) !== undefined;
    if (server === undefined || !isAsked) return answer();
    return passOn(server, call, "balanced").catch(answer);
  }

  return async (call) => {
    const open = publicAnswer(call.path, () => cluster.leader() !== undefined);
    if (open !== undefined) return identify(store, call) === undefined ? UNAUTHORIZED : open;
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
      const answered = await answerThroughAgent(call);
      if (answered !== undefined) return answered;
    }
    if (leader.api === undefined || identity === undefined) return answerApi(store, call, identity);
    // Written where the leader is, and read there: what was written is seen by whoever asks next, as of etcd. Who may do
    // it was decided here.
    const refused = refusal(store, call, identity);
    return refused ?? (await passOn(leader.api, call, "written"));
  };
}
