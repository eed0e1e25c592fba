/** The incoming traffic that a node needs. The firewall's rules and docs/reference/ports.md both come from this table. */
import { API_PORT } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { buildClusterConfig } from "../../k0s/cluster-config.ts";

export type TrafficSource = "operators" | "members" | "anyone";

/** Each predicate gets the document and the `spec` of k0s's configuration, with `k0s.patch` applied. */
const NODE_KINDS = {
  "every node": () => true,
  controllers: ({ role }) => role !== "worker",
  "controllers with etcd": ({ role }, spec) =>
    role !== "worker" && getValueAtPath(spec, ["storage", "type"]) === "etcd",
  "controllers with `ha`": (_, spec) =>
    getValueAtPath(spec, ["network", "controlPlaneLoadBalancing", "enabled"]) === true,
  "nodes with pods": ({ role }) => role !== "controller",
  // A worker takes its CNI from the cluster, so its own document need not name it.
  "workers, and nodes with pods and Calico": ({ role }, spec) =>
    role === "worker" || (role !== "controller" && getValueAtPath(spec, ["network", "provider"]) === "calico"),
  "nodes with `cni: custom`": (_, spec) => getValueAtPath(spec, ["network", "provider"]) === "custom",
  "nodes with an overlay": ({ wireguard }) => wireguard.length > 0,
} satisfies Record<string, (document: Document, spec: unknown) => boolean>;

export type IncomingTraffic = {
  readonly on: keyof typeof NODE_KINDS;
  readonly from: readonly TrafficSource[];
  readonly purpose: string;
} & (
  | {
      readonly protocol: "tcp" | "udp";
      readonly port: number | "listenPort";
      /** The field below `spec` with which `k0s.patch` can move the port. */
      readonly k0sField?: readonly string[];
    }
  | { readonly protocol: "ip"; readonly numbers: readonly number[] }
  | { readonly protocol: "any" }
);

const [OPERATORS, MEMBERS, ANYONE] = [["operators"], ["members"], ["anyone"]] as const;
const BOTH = [...OPERATORS, ...MEMBERS];

export const INCOMING_TRAFFIC: readonly IncomingTraffic[] = [
  {
    protocol: "tcp",
    port: API_PORT,
    on: "every node",
    from: BOTH,
    purpose: "Corium's API and metrics. Nodes use it to store backups on each other and to announce a restore.",
  },
  {
    protocol: "tcp",
    port: 22,
    on: "every node",
    from: OPERATORS,
    purpose: "SSH, which runs only while the document lists a key",
  },
  {
    protocol: "tcp",
    port: 6443,
    k0sField: ["api", "port"],
    on: "controllers",
    from: BOTH,
    purpose: "the Kubernetes API",
  },
  {
    protocol: "tcp",
    port: 6444,
    k0sField: ["network", "controlPlaneLoadBalancing", "keepalived", "userSpaceProxyBindPort"],
    on: "controllers with `ha`",
    from: BOTH,
    purpose: "k0s's proxy, to which a controller redirects the Kubernetes API of the virtual IP",
  },
  {
    protocol: "tcp",
    port: 9443,
    k0sField: ["api", "k0sApiPort"],
    on: "controllers",
    from: MEMBERS,
    purpose: "k0s's join API",
  },
  {
    protocol: "tcp",
    port: 8132,
    k0sField: ["konnectivity", "agentPort"],
    on: "controllers",
    from: MEMBERS,
    purpose: "konnectivity",
  },
  { protocol: "tcp", port: 2380, on: "controllers with etcd", from: MEMBERS, purpose: "etcd" },
  { protocol: "tcp", port: 10250, on: "nodes with pods", from: MEMBERS, purpose: "the kubelet" },
  { protocol: "tcp", port: 179, on: "nodes with pods", from: MEMBERS, purpose: "BGP of kube-router and Calico" },
  {
    protocol: "ip",
    numbers: [4, 41],
    on: "nodes with pods",
    from: MEMBERS,
    purpose: "IP-in-IP tunnels of kube-router and Calico",
  },
  {
    protocol: "udp",
    port: 4789,
    k0sField: ["network", "calico", "vxlanPort"],
    on: "workers, and nodes with pods and Calico",
    from: MEMBERS,
    purpose: "VXLAN of Calico",
  },
  {
    protocol: "any",
    on: "nodes with `cni: custom`",
    from: MEMBERS,
    purpose: "your CNI, whose ports Corium does not know",
  },
  // A controller that missed an advertisement would take the virtual IP too, and IPv6 sends them from link-local addresses.
  {
    protocol: "ip",
    numbers: [112],
    on: "controllers with `ha`",
    from: ANYONE,
    purpose: "VRRP, to 224.0.0.18 or ff02::12 unless you list unicast peers",
  },
  {
    protocol: "udp",
    port: "listenPort",
    on: "nodes with an overlay",
    from: ANYONE,
    purpose: "WireGuard, which responds only to its peers",
  },
  { protocol: "udp", port: 68, on: "every node", from: ANYONE, purpose: "replies of DHCP servers" },
  { protocol: "udp", port: 546, on: "every node", from: ANYONE, purpose: "replies of DHCPv6 servers" },
  {
    protocol: "ip",
    numbers: [1, 2, 58],
    on: "every node",
    from: ANYONE,
    purpose: "ICMP, IGMP and ICMPv6, which includes ping and neighbor discovery",
  },
];

/** Returns the `spec` of k0s's configuration, with `k0s.patch` applied. */
export const readK0sSpec = (document: Document): unknown => getValueAtPath(buildClusterConfig(document, {}), ["spec"]);

export const listTrafficOfNode = (document: Document, spec: unknown): readonly IncomingTraffic[] =>
  INCOMING_TRAFFIC.filter(({ on }) => NODE_KINDS[on](document, spec));

/** Returns the ports that an entry has on this node. A patch is free-form, so only a valid port is taken from it. */
export function resolvePorts(
  { port, k0sField }: Extract<IncomingTraffic, { readonly port: unknown }>,
  { wireguard }: Document,
  spec: unknown,
): readonly number[] {
  if (port === "listenPort") return wireguard.flatMap(({ listenPort }) => listenPort ?? []);
  const patched = k0sField === undefined ? undefined : getValueAtPath(spec, k0sField);
  return [typeof patched === "number" && Number.isInteger(patched) && patched > 0 && patched < 65536 ? patched : port];
}
