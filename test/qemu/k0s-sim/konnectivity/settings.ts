/**
 * What the leader's configuration makes of the way back to the nodes: where the agents dial, and whether each node has a load
 * balancer in front of all controllers. Both are objects of the cluster, as k0s keeps them.
 */
import { at, numberAt, textAt, hostIn } from "../config-values.ts";
import type { ClusterConfig } from "../config.ts";
import { findResource, type KubeObject } from "../resources.ts";
import { SIM_VERSION } from "../stand-in.ts";
import type { Store } from "../store.ts";

const NAMESPACE = "kube-system";
const [minor = ""] = /\d+\.\d+/.exec(SIM_VERSION) ?? [];
/** A worker reads it when it starts, and after that only through its balancer (balancer.ts). */
export const WORKER_CONFIG = `worker-config-default-${minor}`;
export const AGENT = "konnectivity-agent";
export const BALANCER_HOST = "localhost";

/** An external address is dialled as it is; without one it is the leader's own, or the balancer of each node. */
function dialled(config: ClusterConfig): { readonly host: string; readonly port: number } {
  const { spec } = config;
  const port = numberAt(spec, 8132, "konnectivity", "agentPort");
  const external = hostIn(textAt(spec, "api", "externalAddress"));
  if (external !== "") return { host: external, port };
  const balancing = at(spec, "network", "nodeLocalLoadBalancing");
  return at(balancing, "enabled") === true
    ? { host: BALANCER_HOST, port: numberAt(balancing, 7132, "envoyProxy", "konnectivityServerBindPort") }
    : { host: textAt(spec, "api", "address"), port };
}

/** The leader's own API server, and those of the other members of etcd. */
function apiServers(store: Store, { spec }: ClusterConfig): readonly string[] {
  const resource = findResource(store.resources(), "etcdmembers");
  const own = textAt(spec, "storage", "etcd", "peerAddress");
  const peers = (resource === undefined ? [] : store.list(resource)).map((each) =>
    textAt(each, "status", "peerAddress"),
  );
  return [textAt(spec, "api", "address"), ...peers.filter((peer) => peer !== own)]
    .map((host) => `${host.includes(":") ? `[${host}]` : host}:${numberAt(spec, 6443, "api", "port")}`)
    .toSorted();
}

function objectsOf(config: ClusterConfig, addresses: string): readonly KubeObject[] {
  const { host, port } = dialled(config);
  const balancing = at(config.spec, "network", "nodeLocalLoadBalancing") ?? {};
  const args = [`--proxy-server-host=${host}`, `--proxy-server-port=${port}`];
  return [
    {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name: WORKER_CONFIG, namespace: NAMESPACE },
      data: {
        apiServerAddresses: addresses,
        kubeletConfiguration: "{}",
        nodeLocalLoadBalancing: JSON.stringify(balancing),
      },
    },
    {
      apiVersion: "apps/v1",
      kind: "DaemonSet",
      metadata: { name: AGENT, namespace: NAMESPACE },
      spec: { template: { spec: { containers: [{ name: AGENT, args }] } } },
    },
  ];
}

/** Gives the function that looks once: whoever leads writes its own. */
export function createSettings(store: Store, config: ClusterConfig, leads: () => boolean): () => void {
  let written: string | undefined;
  return () => {
    const addresses = leads() ? JSON.stringify(apiServers(store, config)) : undefined;
    if (addresses !== undefined && addresses !== written)
      for (const object of objectsOf(config, addresses)) if (!isThere(store, object)) store.put(object);
    written = addresses;
  };
}

function isThere(store: Store, object: KubeObject): boolean {
  const resource = findResource(store.resources(), object.kind);
  const found = resource === undefined ? undefined : store.get(resource, NAMESPACE, object.metadata.name);
  return found !== undefined && ["data", "spec"].every((key) => Bun.deepEquals(found[key], object[key]));
}
