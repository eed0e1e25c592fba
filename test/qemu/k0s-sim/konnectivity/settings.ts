/**
 * Publishes the konnectivity settings from the leader's configuration: the address that agents dial, and whether each
 * node runs a load balancer for the controllers. As in k0s, both are stored as cluster objects.
 */
import { at, numberAt, textAt, hostIn } from "../config-values.ts";
import type { ClusterConfig } from "../config.ts";
import { findResource, type KubeObject } from "../resources.ts";
import { SIM_VERSION } from "../stand-in.ts";
import type { Store } from "../store.ts";

const NAMESPACE = "kube-system";
const [minor = ""] = /\d+\.\d+/.exec(SIM_VERSION) ?? [];
/**
 * The name of the worker configuration ConfigMap. A worker reads it at startup, and afterwards only through its load
 * balancer (balancer.ts).
 */
export const WORKER_CONFIG = `worker-config-default-${minor}`;
export const AGENT = "konnectivity-agent";
export const BALANCER_HOST = "localhost";

/**
 * Agents dial the external address if there is one, otherwise their node's load balancer if enabled, and otherwise the
 * leader.
 */
function chooseAgentTarget(config: ClusterConfig): { readonly host: string; readonly port: number } {
  const { spec } = config;
  const port = numberAt(spec, 8132, "konnectivity", "agentPort");
  const external = hostIn(textAt(spec, "api", "externalAddress"));
  if (external !== "") return { host: external, port };
  const balancing = at(spec, "network", "nodeLocalLoadBalancing");
  return at(balancing, "enabled") === true
    ? { host: BALANCER_HOST, port: numberAt(balancing, 7132, "envoyProxy", "konnectivityServerBindPort") }
    : { host: textAt(spec, "api", "address"), port };
}

/** Returns the addresses of the leader's API server and those of the other etcd members. */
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

function buildSettingsObjects(config: ClusterConfig, addresses: string): readonly KubeObject[] {
  const { host, port } = chooseAgentTarget(config);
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

/** Returns a function to poll, which writes this controller's settings while it is the leader. */
export function createSettings(store: Store, config: ClusterConfig, leads: () => boolean): () => void {
  let written: string | undefined;
  return () => {
    const addresses = leads() ? JSON.stringify(apiServers(store, config)) : undefined;
    if (addresses !== undefined && addresses !== written)
      for (const object of buildSettingsObjects(config, addresses)) if (!isUpToDate(store, object)) store.put(object);
    written = addresses;
  };
}

function isUpToDate(store: Store, object: KubeObject): boolean {
  const resource = findResource(store.resources(), object.kind);
  const found = resource === undefined ? undefined : store.get(resource, NAMESPACE, object.metadata.name);
  return found !== undefined && ["data", "spec"].every((key) => Bun.deepEquals(found[key], object[key]));
}
