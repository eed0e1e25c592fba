/** Checks a kubeconfig for a tunnel that does not work yet, because the hub has still to get its peers. */
import { findDocumentHubAddress } from "../../../config/cluster/hub.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import type { CctlContext } from "../../cli/context.ts";
import { replaceUrlHost } from "../../nodes/tunnel.ts";
import type { ClusterPlan } from "../model.ts";
import { type ApplySession, findCurrentClient } from "../session.ts";

/** Returns a context that probes a controller's tunnel address wherever this run has reached that controller. */
export function withProbesAtReachedAddresses(session: ApplySession, { cluster, machines }: ClusterPlan): CctlContext {
  const { context } = session;
  if (cluster.hub === undefined) return context;
  const reachedAt = new Map(
    machines.map((one) => [
      findDocumentHubAddress(one.document),
      getMachineEndpoint(findCurrentClient(session, one).pin),
    ]),
  );
  return {
    ...context,
    probeApiServer(request) {
      const { server } = request;
      const reached = URL.canParse(server) ? reachedAt.get(new URL(server).hostname) : undefined;
      return context.probeApiServer(reached ? { ...request, server: replaceUrlHost(server, reached.host) } : request);
    },
  };
}
