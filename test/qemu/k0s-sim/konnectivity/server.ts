/**
 * Simulates the konnectivity server. A controller can reach kubelets and webhooks only while an agent is connected to
 * it.
 */
import { listAtPath, numberAtPath, stringAtPath } from "../config-values.ts";
import type { SimClusterConfig } from "../config.ts";
import type { SimClusterPki } from "../pki.ts";
import { readSimFault, writeSimLog, getSimRootDirectory } from "../simulator.ts";
import { startSimTlsServer, type SimTlsListener } from "../tls-server.ts";

/**
 * An agent counts as gone after this long without contact. The `speed` fault does not shorten it, because a busy host
 * can stall a process for seconds.
 */
const AGENT_TIMEOUT_MS = 25_000;

export interface SimKonnectivityTunnel {
  hasAgent(): boolean;
  stop(): void;
}

/** Replaces the tunnel on a node that reaches its kubelet directly. */
export const alwaysConnectedTunnel: SimKonnectivityTunnel = { hasAgent: () => true, stop: () => undefined };

export const listConfiguredVirtualIps = (config: SimClusterConfig): readonly string[] =>
  listAtPath(config, "spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances")
    .flatMap((instance) => listAtPath(instance, "virtualIPs"))
    .map((address) => String(address).split("/")[0] ?? "");

/**
 * Returns the addresses to listen on; `undefined` means all. If `isBound`, as when controllers share a host, they are
 * the node's own address plus any virtual IPs from the `holds-address` fault.
 */
export function listSimListenAddresses(config: SimClusterConfig, isBound: boolean): readonly (string | undefined)[] {
  const held = readSimFault("holds-address") === undefined ? [] : listConfiguredVirtualIps(config);
  return isBound ? [stringAtPath(config, "spec", "api", "address"), ...held] : [undefined];
}

export async function startSimKonnectivityServer(
  config: SimClusterConfig,
  pki: SimClusterPki,
): Promise<SimKonnectivityTunnel> {
  let lastContactMs = Number.NEGATIVE_INFINITY;
  const port = numberAtPath(config, 8132, "spec", "konnectivity", "agentPort");
  const listeners: SimTlsListener[] = [];
  for (const host of listSimListenAddresses(config, getSimRootDirectory() !== "")) {
    const listenOptions = { port, pair: pki.server, ca: pki.ca.cert, ...(host === undefined ? {} : { host }) };
    const listener = await startSimTlsServer(listenOptions, (call) => {
      if (call.client === undefined) return Promise.resolve({ status: 401 });
      lastContactMs = performance.now();
      return Promise.resolve({ status: 200, json: {} });
    }).catch((error: unknown) => {
      writeSimLog("error", `agents can't reach this controller: ${String(error)}`, "konnectivity-server");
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
