/**
 * Publishes the konnectivity settings from the leader's configuration: the address that agents dial, and whether each
 * node runs a load balancer for the controllers. As in k0s, both are stored as cluster objects.
 */
import { valueAtPath, numberAtPath, stringAtPath, stripPortFromAddress } from "../config-values.ts";
import type { SimClusterConfig } from "../config.ts";
import { findResourceTypeByName, type SimKubeObject } from "../resources.ts";
import { SIM_VERSION } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";

const NAMESPACE = "kube-system";
const [minor = ""] = /\d+\.\d+/.exec(SIM_VERSION) ?? [];
/**
 * The name of the worker configuration ConfigMap. A worker reads it at startup, and afterwards only through its load
 * balancer (balancer.ts).
 */
export const WORKER_CONFIG_MAP_NAME = `worker-config-default-${minor}`;
export const KONNECTIVITY_AGENT_NAME = "konnectivity-agent";
export const NODE_LOAD_BALANCER_HOST = "localhost";

/**
 * Agents dial the external address if there is one, otherwise their node's load balancer if enabled, and otherwise the
 * leader.
 */
function chooseAgentTarget(config: SimClusterConfig): { readonly host: string; readonly port: number } {
  const { spec } = config;
  const port = numberAtPath(spec, 8132, "konnectivity", "agentPort");
  const external = stripPortFromAddress(stringAtPath(spec, "api", "externalAddress"));
  if (external !== "") return { host: external, port };
  const balancing = valueAtPath(spec, "network", "nodeLocalLoadBalancing");
  return valueAtPath(balancing, "enabled") === true
    ? { host: NODE_LOAD_BALANCER_HOST, port: numberAtPath(balancing, 7132, "envoyProxy", "konnectivityServerBindPort") }
    : { host: stringAtPath(spec, "api", "address"), port };
}

/** Returns the addresses of the leader's API server and those of the other etcd members. */
function apiServers(store: SimObjectStore, { spec }: SimClusterConfig): readonly string[] {
  const resource = findResourceTypeByName(store.resources(), "etcdmembers");
  const own = stringAtPath(spec, "storage", "etcd", "peerAddress");
  const peers = (resource === undefined ? [] : store.list(resource)).map((each) =>
    stringAtPath(each, "status", "peerAddress"),
  );
  return [stringAtPath(spec, "api", "address"), ...peers.filter((peer) => peer !== own)]
    .map((host) => `${host.includes(":") ? `[${host}]` : host}:${numberAtPath(spec, 6443, "api", "port")}`)
    .toSorted();
}

function buildSettingsObjects(config: SimClusterConfig, addresses: string): readonly SimKubeObject[] {
  const { host, port } = chooseAgentTarget(config);
  const balancing = valueAtPath(config.spec, "network", "nodeLocalLoadBalancing") ?? {};
  const args = [`--proxy-server-host=${host}`, `--proxy-server-port=${port}`];
  return [
    {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: {
        name: WORKER_CONFIG_MAP_NAME,
        namespace: NAMESPACE,
        labels: { "k0s.k0sproject.io/worker-profile": "default" },
      },
      data: {
        apiServerAddresses: addresses,
        kubeletConfiguration: "{}",
        nodeLocalLoadBalancing: JSON.stringify(balancing),
      },
    },
    {
      apiVersion: "apps/v1",
      kind: "DaemonSet",
      metadata: { name: KONNECTIVITY_AGENT_NAME, namespace: NAMESPACE },
      spec: { template: { spec: { containers: [{ name: KONNECTIVITY_AGENT_NAME, args }] } } },
    },
  ];
}

/** Returns a function to poll, which writes this controller's settings while it is the leader. */
export function createKonnectivitySettingsWriter(
  store: SimObjectStore,
  config: SimClusterConfig,
  leads: () => boolean,
): () => void {
  let written: string | undefined;
  return () => {
    const addresses = leads() ? JSON.stringify(apiServers(store, config)) : undefined;
    if (addresses !== undefined && addresses !== written)
      for (const object of buildSettingsObjects(config, addresses)) if (!isUpToDate(store, object)) store.put(object);
    written = addresses;
  };
}

function isUpToDate(store: SimObjectStore, object: SimKubeObject): boolean {
  const resource = findResourceTypeByName(store.resources(), object.kind);
  const found = resource === undefined ? undefined : store.get(resource, NAMESPACE, object.metadata.name);
  return found !== undefined && ["data", "spec"].every((key) => Bun.deepEquals(found[key], object[key]));
}
