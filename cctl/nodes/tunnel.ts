/** Reads a node's tunnel to its hub from its status, and points a kubeconfig through it. */
import { isMap, isSeq, parseDocument } from "yaml";
import type { KubeconfigAnswer, NodeAnswer } from "../../api/wire.ts";
import { HUB_INTERFACE } from "../../config/cluster/model.ts";

export type TunnelStatus = Partial<Pick<NodeAnswer, "overlay">>;

/** Every API server's certificate has this name, so a tunnel needs no new certificate. */
const API_SERVER_NAME = "kubernetes";

export function findReportedTunnel({
  overlay = [],
}: TunnelStatus): { readonly host: string; readonly publicKey: string | undefined } | undefined {
  const tunnel = overlay.find(({ name }) => name === HUB_INTERFACE);
  const host = tunnel?.addresses[0]?.split("/")[0];
  return host === undefined ? undefined : { host, publicKey: tunnel?.publicKey };
}

/** Returns the node's tunnel address, without a port, if that is where cctl reaches it. */
export function findTunnelInUse(status: TunnelStatus, pinnedAddress: string): string | undefined {
  const host = findReportedTunnel(status)?.host;
  return host !== undefined && pinnedAddress.startsWith(`${host}:`) ? host : undefined;
}

export function replaceUrlHost(url: string, host: string): string {
  const replaced = new URL(url);
  replaced.hostname = host.includes(":") ? `[${host}]` : host;
  return replaced.origin;
}

/** The node's warnings are dropped, because they concern the server that is replaced. */
export function buildTunnelKubeconfig<T extends KubeconfigAnswer>(answer: T, host: string): T {
  const server = replaceUrlHost(answer.server, host);
  const document = parseDocument(answer.kubeconfig);
  const clusters = document.get("clusters");
  for (const entry of isSeq(clusters) ? clusters.items : []) {
    // An entry that is an alias follows the one that it refers to.
    const cluster = isMap(entry) ? entry.get("cluster") : undefined;
    if (!isMap(cluster)) continue;
    cluster.set("server", server);
    cluster.set("tls-server-name", API_SERVER_NAME);
  }
  return { ...answer, kubeconfig: document.toString({ lineWidth: 0 }), server, warnings: [] };
}
