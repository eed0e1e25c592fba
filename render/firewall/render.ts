/**
 * Renders Corium's nftables table, which protects the overlay's addresses and traffic and implements the `firewall` block.
 * The file replaces that one table in one transaction and names no other (docs/adr/0309-firewall.md).
 */
import type { Document } from "../../config/document.ts";
import { clearCidrHostBits, isIpv6LinkLocal, normalizeIp, parseCidr, parseIp } from "../../config/values/ip.ts";
import { getValueAtPath } from "../../config/path.ts";
import { isFirewallGroup } from "../../config/schema/firewall.ts";
import { getVirtualIp, kubeletNodeIps } from "../../k0s/addresses.ts";
import { runsKubeRouter, usesCni } from "../../k0s/pod-network.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { UPLINK_BRIDGE_GROUP } from "../network.ts";
import { CONTAINER_NIC_NAME } from "../../lib/core/hardware.ts";
import { renderHubChains } from "./hub.ts";
import { FIREWALL_RULES_FILE, FIREWALL_TABLE, RECOVERY_SET } from "./model.ts";
import { type IncomingTraffic, listTrafficOfNode, readK0sSpec, resolvePorts } from "./ports.ts";
import { accept, block, FAMILIES, formatSet, inFamily, matchAddresses } from "./syntax.ts";

type Firewall = NonNullable<Document["firewall"]>;

/** Declaring the table first lets the deletion succeed when there is none. */
export const DELETE_FIREWALL_TABLE = `table ${FIREWALL_TABLE}\ndelete table ${FIREWALL_TABLE}\n`;

const INPUT_CHAIN = "chain input";

/** Returns true if the rules implement a `firewall` block, and false if they only protect overlay addresses. */
export const filtersIncomingTraffic = (rules: string): boolean => rules.includes(INPUT_CHAIN);

/** kube-proxy sets this mark on the packets that it is going to masquerade. */
const MASQUERADE_MARK = "0x4000";

/** Cilium marks the Ingress and Gateway traffic that it hands to its proxy. A sender cannot set a mark. */
const TO_CILIUM_PROXY = "meta mark & 0xf00 == 0x200";

const matchGroup = (name: string): readonly string[] =>
  FAMILIES.map(({ version, header }) => `${header} saddr @${name}${version}`);

const declareGroup = (name: string, ranges: readonly string[]): readonly string[] =>
  FAMILIES.flatMap(({ version }) => {
    const own = inFamily(version, ranges);
    return block(`set ${name}${version}`, [
      `type ipv${version}_addr; flags interval; auto-merge`,
      ...(own.length === 0 ? [] : [`elements = ${formatSet(own)}`]),
    ]);
  });

export const acceptVirtualInterfaces = (side: "iif" | "oif"): readonly string[] => [
  "# A physical interface has no kind, and so does not match this rule.",
  `${side}name != "${CONTAINER_NIC_NAME}" ${side}group != ${UPLINK_BRIDGE_GROUP} meta ${side}kind != { "bond", "vlan", "dsa", "ipoib" } accept`,
];

export function renderFirewall(document: Document): readonly RenderedFile[] {
  const { firewall } = document;
  const overlayAddresses = listOverlayAddresses(document);
  const hubChains = renderHubChains(document);
  if (firewall === undefined && overlayAddresses.length === 0 && hubChains.length === 0) return [];
  const filter = firewall && renderFilter(document, firewall);
  const prerouting = block("chain prerouting", [
    "# This chain runs before kube-proxy's DNAT, so it sees the address that the sender chose.",
    "type filter hook prerouting priority mangle; policy accept",
    "iif lo accept",
    ...acceptVirtualInterfaces("iif"),
    ...matchAddresses("daddr", overlayAddresses).map((match) => `${match} drop`),
    ...(filter?.prerouting ?? []),
  ]);
  const table = block(`table ${FIREWALL_TABLE}`, [
    ...(filter?.sets ?? []),
    ...prerouting,
    ...(filter?.input ?? []),
    ...renderPodTrafficChains(document),
    ...hubChains,
  ]);
  const content = `# Written by corium from the node's document.\n${DELETE_FIREWALL_TABLE}${table.join("\n")}\n`;
  return [{ path: FIREWALL_RULES_FILE, mode: 0o644, content }];
}

/**
 * Keeps kube-router's traffic inside the overlay. Its tunnels have no address, so kube-proxy would masquerade to the LAN
 * address, and the other node would reply over the LAN.
 */
function renderPodTrafficChains(document: Document): readonly string[] {
  const overlayIps = kubeletNodeIps(document, {});
  if (overlayIps.length === 0 || !runsKubeRouter(document)) return [];
  const pods = listClusterRanges(readK0sSpec(document), "podCIDR");
  const takeMarked = `oifname "tun-*" meta mark & ${MASQUERADE_MARK} != 0 meta mark set meta mark ^ ${MASQUERADE_MARK}`;
  return [
    ...block("chain pod_snat", [
      "# This chain runs before kube-proxy's masquerading, and replaces it on kube-router's tunnels.",
      "type nat hook postrouting priority srcnat - 1; policy accept",
      ...FAMILIES.flatMap(({ version, header }) =>
        inFamily(version, overlayIps).map(
          (ip) => `meta nfproto ipv${version} ${takeMarked} snat ${header} to ${normalizeIp(ip)} fully-random`,
        ),
      ),
    ]),
    ...block("chain pod_leaks", [
      "# While kube-router has no route to a node, packets for its pods would follow the default route.",
      "type filter hook postrouting priority filter; policy accept",
      "oif lo accept",
      ...acceptVirtualInterfaces("oif"),
      ...FAMILIES.flatMap(({ version, header }) =>
        inFamily(version, pods).flatMap((range) => [
          // A worker's document may have the default range although the cluster avoids it, because the LAN uses it.
          `rt ${header} nexthop ${range} accept`,
          `${header} daddr ${range} ${header} saddr ${range} drop`,
          `${header} daddr ${range} ct status dnat ct direction original drop`,
        ]),
      ),
    ]),
  ];
}

/**
 * Lists this node's own addresses, not the overlay's subnet, because the node may route a LAN to its peers. An IPv6
 * link-local address is reachable only on its own link, and another link may have the same one.
 */
function listOverlayAddresses({ wireguard, ha }: Document): readonly string[] {
  const vip = wireguard.some(({ name }) => name === ha.interface) ? getVirtualIp(ha) : undefined;
  return [...wireguard.flatMap(({ address }) => address), ...(vip === undefined ? [] : [vip])].flatMap((text) => {
    const address = text.split("/")[0] ?? "";
    const ip = parseIp(address);
    return ip === undefined || isIpv6LinkLocal(ip) ? [] : normalizeIp(address);
  });
}

/** Returns the IPv4 and IPv6 ranges of pods or services. A patch is free-form, so only valid ranges are taken from it. */
function listClusterRanges(spec: unknown, field: "podCIDR" | "serviceCIDR"): readonly string[] {
  return [getValueAtPath(spec, ["network", field]), getValueAtPath(spec, ["network", "dualStack", `IPv6${field}`])]
    .flatMap((value) => (typeof value === "string" && parseCidr(value) !== undefined ? value : []))
    .map((range) => normalizeIp(clearCidrHostBits(range)));
}

function matchTraffic(traffic: IncomingTraffic, document: Document, spec: unknown): readonly string[] {
  if (traffic.protocol === "any") return [""];
  if (traffic.protocol === "ip") return [` meta l4proto ${formatSet(traffic.numbers)}`];
  return resolvePorts(traffic, document, spec).map((port) => ` ${traffic.protocol} dport ${port}`);
}

function renderFilter(
  document: Document,
  { operators, members = [], allow = [] }: Firewall,
): Readonly<Record<"sets" | "prerouting" | "input", readonly string[]>> {
  const spec = readK0sSpec(document);
  const pods = listClusterRanges(spec, "podCIDR");
  // The holder of the virtual IP may choose it as its source address.
  const vip = getVirtualIp(document.ha);
  const overlayMembers = document.wireguard
    .filter(({ nodeAddress }) => nodeAddress)
    .flatMap(({ name, address }) => {
      const subnets = address.map((cidr) => normalizeIp(clearCidrHostBits(cidr)));
      return matchAddresses("saddr", subnets).map((match) => `iifname "${name}" ${match}`);
    });
  const matchSources = (sources: readonly string[]): readonly string[] => [
    ...sources.filter(isFirewallGroup).flatMap(matchGroup),
    ...(sources.includes("members") ? overlayMembers : []),
    ...matchAddresses(
      "saddr",
      sources.filter((source) => !isFirewallGroup(source)),
    ),
  ];
  /** `what` is empty or starts with a space. */
  const acceptFrom = (sources: readonly string[], what: string): readonly string[] =>
    accept(sources.includes("anyone") ? [what.trim()] : matchSources(sources).map((match) => `${match}${what}`));
  const allowed = allow.flatMap(({ port, protocol, from = ["anyone"] }) =>
    acceptFrom(from, ` ${protocol} dport ${port}`),
  );
  // Opening the APIs to everybody, who still needs a certificate, must not open the pods too.
  const narrow = operators.filter((range) => !range.endsWith("/0"));
  const podOperators = narrow.length === operators.length ? matchGroup("operators") : matchAddresses("saddr", narrow);
  return {
    sets: [
      ...declareGroup("operators", operators),
      ...declareGroup("members", [...members, ...(vip === undefined ? [] : [normalizeIp(vip)])]),
      ...declareGroup("pods", pods),
      ...block(`set ${RECOVERY_SET}`, ["type inet_service; flags timeout"]),
    ],
    prerouting: [
      "ct state established,related accept",
      ...accept([...podOperators, ...["members", "pods"].flatMap(matchGroup)]),
      "# Otherwise a neighbor could add a route, and reach the Kubernetes API through its Service.",
      ...matchAddresses("daddr", [...pods, ...listClusterRanges(spec, "serviceCIDR")]).map((match) => `${match} drop`),
    ],
    input: block(INPUT_CHAIN, [
      "type filter hook input priority filter; policy drop",
      "ct state established,related accept",
      "iif lo accept",
      ...accept(matchGroup("pods")),
      ...(usesCni(document, "custom") ? accept([TO_CILIUM_PROXY]) : []),
      `tcp dport @${RECOVERY_SET} accept`,
      ...listTrafficOfNode(document, spec).flatMap((traffic) =>
        matchTraffic(traffic, document, spec).flatMap((what) => acceptFrom(traffic.from, what)),
      ),
      // The order of the entries has no meaning, so it must not change the file.
      ...new Set(allowed.toSorted()),
    ]),
  };
}
