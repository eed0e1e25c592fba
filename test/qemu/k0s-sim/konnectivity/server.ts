/**
 * Simulates the konnectivity server. A controller can reach kubelets and webhooks only while an agent is connected to
 * it.
 */
import { listAt, numberAt, textAt } from "../config-values.ts";
import type { ClusterConfig } from "../config.ts";
import type { Pki } from "../pki.ts";
import { fault, log, simRoot } from "../stand-in.ts";
import { listenTls, type TlsListener } from "../tls-server.ts";

/**
 * An agent counts as gone after this long without contact. The `speed` fault does not shorten it, because a busy host
 * can stall a process for seconds.
 */
const AGENT_TIMEOUT_MS = 25_000;

export interface Tunnel {
  hasAgent(): boolean;
  stop(): void;
}

/** Replaces the tunnel on a node that reaches its kubelet directly. */
export const directTunnel: Tunnel = { hasAgent: () => true, stop: () => undefined };

export const sharedAddresses = (config: ClusterConfig): readonly string[] =>
  listAt(config, "spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances")
    .flatMap((instance) => listAt(instance, "virtualIPs"))
    .map((address) => String(address).split("/")[0] ?? "");

/**
 * Returns the addresses to listen on; `undefined` means all. If `isBound`, as when controllers share a host, they are
 * the node's own address plus any virtual IPs from the `holds-address` fault.
 */
export function addressesOf(config: ClusterConfig, isBound: boolean): readonly (string | undefined)[] {
  const held = fault("holds-address") === undefined ? [] : sharedAddresses(config);
  return isBound ? [textAt(config, "spec", "api", "address"), ...held] : [undefined];
}

export async function startTunnel(config: ClusterConfig, pki: Pki): Promise<Tunnel> {
  let lastContactMs = Number.NEGATIVE_INFINITY;
  const port = numberAt(config, 8132, "spec", "konnectivity", "agentPort");
  const listeners: TlsListener[] = [];
  for (const host of addressesOf(config, simRoot() !== "")) {
    const listenOptions = { port, pair: pki.server, ca: pki.ca.cert, ...(host === undefined ? {} : { host }) };
    const listener = await listenTls(listenOptions, (call) => {
      if (call.client === undefined) return Promise.resolve({ status: 401 });
      lastContactMs = performance.now();
      return Promise.resolve({ status: 200, json: {} });
    }).catch((error: unknown) => {
      log("error", `agents can't reach this controller: ${String(error)}`, "konnectivity-server");
      return undefined;
    });
    if (listener !== undefined) listeners.push(listener);
  }
  return {
    hasAgent: () => performance.now() - lastContactMs < AGENT_TIMEOUT_MS,
    stop: () => {
      for (const listener of listeners) listener.stop();
    },
  };
}
