/**
 * Renders the nftables rules that isolate a rehearsal. The `inet` table tags the packets that may leave. The `netdev`
 * table drops all others at the physical interfaces, which also stops raw sockets, macvlan and eBPF redirects.
 */
import { Address6 } from "ip-address";
import { API_PORT } from "../../api/wire.ts";
import { acceptVirtualInterfaces } from "./render.ts";
import { block, formatSet, inFamily, matchAddresses } from "./syntax.ts";

export interface RehearsalIsolation {
  /** The names of the machine's physical interfaces. */
  readonly interfaces: readonly string[];
  readonly ownAddresses: readonly string[];
  readonly originalAddresses: readonly string[];
  /**
   * The TCP ports on which the node's services may fetch images and charts. Undefined if the kernel cannot tell those
   * services from pods, in which case they are blocked too.
   */
  readonly downloadPorts: readonly number[] | undefined;
}

/** The tag is a priority, because kube-proxy and the CNIs use the packet's mark. The number is arbitrary. */
const TAG = "7443:1";
const PASS = `meta priority set ${TAG} accept`;
const DHCP_REQUESTS = ["udp sport 68 udp dport 67", "udp sport 546 udp dport 547"];

function replaceTable(family: string, lines: readonly string[]): readonly string[] {
  const table = `table ${family} corium_rehearsal`;
  return [table, `delete ${table}`, ...block(table, lines)];
}

/** Matches the target of a neighbor advertisement. nft has a name for that field only since 1.0.9. */
const matchAdvertisement = (address: string): string =>
  `icmpv6 type nd-neighbor-advert @th,64,128 0x${new Address6(address).canonicalForm().replaceAll(":", "")}`;

export function renderRehearsalRules(isolation: RehearsalIsolation): string {
  const { interfaces, ownAddresses, originalAddresses, downloadPorts } = isolation;
  const service = 'socket cgroupv2 level 1 "system.slice"';
  const inet = replaceTable("inet", [
    ...block("chain output", [
      "type filter hook output priority filter; policy accept",
      ...(downloadPorts === undefined
        ? []
        : [
            `meta l4proto { tcp, udp } th dport { 53, 123 } ${service} ${PASS}`,
            "# The API server does not run as root, so it cannot call a webhook outside the cluster.",
            `tcp dport ${formatSet(downloadPorts)} meta skuid 0 ${service} ${PASS}`,
          ]),
      "# systemd-resolved would forward the queries of a pod on the host's network.",
      "ip daddr { 127.0.0.53, 127.0.0.54 } drop",
    ]),
    ...block("chain postrouting", [
      "type filter hook postrouting priority srcnat + 1; policy drop",
      "oif lo accept",
      ...acceptVirtualInterfaces("oif"),
      "# cctl's connection may be older than connection tracking, or come through a router that has the endpoint's address.",
      `tcp sport ${API_PORT} ${PASS}`,
      ...matchAddresses("daddr", originalAddresses).map((match) => `${match} drop`),
      `meta priority ${TAG} accept`,
      `ct state established,related ${PASS}`,
      ...DHCP_REQUESTS.map((match) => `${match} accept`),
      "# A solicitation also tells the neighbors who has its source address.",
      `ip6 saddr ${formatSet(["::", ...inFamily(6, ownAddresses)])} icmpv6 type { nd-router-solicit, nd-neighbor-solicit, mld-listener-report, mld2-listener-report } ${PASS}`,
      ...inFamily(6, ownAddresses).map((address) => `${matchAdvertisement(address)} ${PASS}`),
    ]),
  ]);
  const netdev = replaceTable(
    "netdev",
    interfaces.flatMap((name, index) =>
      block(`chain egress${index}`, [
        `type filter hook egress device "${name}" priority filter; policy drop`,
        `meta priority ${TAG} accept`,
        ...DHCP_REQUESTS.map((match) => `${match} accept`),
        "# A restored load balancer, such as MetalLB or kube-vip, would announce the original's addresses.",
        ...inFamily(4, ownAddresses).map((address) => `arp saddr ip ${address} accept`),
        "# A bond needs LACP.",
        "ether type 0x8809 accept",
      ]),
    ),
  );
  return `${[...inet, ...netdev].join("\n")}\n`;
}
