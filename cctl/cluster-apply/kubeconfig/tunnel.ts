/** Checks a kubeconfig for a tunnel that does not work yet, because the hub has still to get its peers. */
import { findDocumentHubAddress } from "../../../config/cluster/hub.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import type { ApiServerProbe } from "../../../lib/core/api-server-probe.ts";
import { replaceUrlHost } from "../../nodes/tunnel.ts";
import type { ClusterPlan } from "../model.ts";
import { type ApplySession, findCurrentClient } from "../session.ts";

/** Returns a probe that tries a controller's tunnel address wherever this run has reached that controller. */
export function probeAtReachedAddresses(session: ApplySession, { cluster, machines }: ClusterPlan): ApiServerProbe {
  const { probeApiServer } = session.context;
  if (cluster.hub === undefined) return probeApiServer;
  const reachedAt = new Map(
    machines.map((one) => [
      findDocumentHubAddress(one.document),
      getMachineEndpoint(findCurrentClient(session, one).pin),
    ]),
  );
  return (request) => {
    const { server } = request;
    const reached = URL.canParse(server) ? reachedAt.get(new URL(server).hostname) : undefined;
    return probeApiServer(reached ? { ...request, server: replaceUrlHost(server, reached.host) } : request);
  };
}
