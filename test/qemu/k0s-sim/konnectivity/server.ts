/** A controller's end of the way back to the nodes: only with an agent there it reaches a kubelet or a webhook. */
import { listAt, numberAt, textAt } from "../config-values.ts";
import type { ClusterConfig } from "../config.ts";
import type { Pki } from "../pki.ts";
import { fault, log, simRoot } from "../stand-in.ts";
import { listenTls, type TlsListener } from "../tls-server.ts";

/** An agent is gone when it was not heard of for so long. Not paced: a busy host keeps a process waiting for seconds. */
const LOST_MS = 25_000;

export interface Tunnel {
  hasAgent(): boolean;
  stop(): void;
}

/** A node of its own has no need of it. */
export const directTunnel: Tunnel = { hasAgent: () => true, stop: () => undefined };

export const sharedAddresses = (config: ClusterConfig): readonly string[] =>
  listAt(config, "spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances")
    .flatMap((instance) => listAt(instance, "virtualIPs"))
    .map((address) => String(address).split("/")[0] ?? "");

/** What to listen on: all, and in tests beside other controllers the own address and those that the fault gives it. */
export function addressesOf(config: ClusterConfig, isBound: boolean): readonly (string | undefined)[] {
  const held = fault("holds-address") === undefined ? [] : sharedAddresses(config);
  return isBound ? [textAt(config, "spec", "api", "address"), ...held] : [undefined];
}

export async function startTunnel(config: ClusterConfig, pki: Pki): Promise<Tunnel> {
  let heardMs = Number.NEGATIVE_INFINITY;
  const port = numberAt(config, 8132, "spec", "konnectivity", "agentPort");
  const listeners: TlsListener[] = [];
  for (const host of addressesOf(config, simRoot() !== "")) {
    const where = { port, pair: pki.server, ca: pki.ca.cert, ...(host === undefined ? {} : { host }) };
    const listener = await listenTls(where, (call) => {
      if (call.client === undefined) return Promise.resolve({ status: 401 });
      heardMs = performance.now();
      return Promise.resolve({ status: 200, json: {} });
    }).catch((error: unknown) => {
      log("error", `agents can't reach this controller: ${String(error)}`, "konnectivity-server");
      return undefined;
    });
    if (listener !== undefined) listeners.push(listener);
  }
  return {
    hasAgent: () => performance.now() - heardMs < LOST_MS,
    stop: () => {
      for (const listener of listeners) listener.stop();
    },
  };
}
