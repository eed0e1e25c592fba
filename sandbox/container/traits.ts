/** The ways in which a container node can differ from an ideal machine, which has one port with a carrier and a lease. */

export interface ContainerTraits {
  /** Adds the port `host1` on 10.0.3.0/24, whose DHCP server also offers a default route. */
  readonly hasSecondNetwork?: boolean;
  /** Adds the port `host2`, on which a BMC leases an address in 169.254.1.0/24 without a gateway. */
  readonly hasBmc?: boolean;
  /** Adds the interface `tun0`, which has its address in 10.8.0.0/24 before any port has a lease. */
  readonly hasTunnel?: boolean;
}

/** What a test can withhold from a node. All of them concern the port `host0`. */
export type SiteService = "carrier" | "dhcp" | "dns" | "ntp";

export interface LabSegment {
  readonly bridge: string;
  /** The first three octets of the segment's /24. The bridge has the address 1. */
  readonly prefix: string;
  /** The last octet of the gateway that DHCP announces. */
  readonly gateway?: number;
}

export const LAB_SEGMENTS = {
  site: { bridge: "br0", prefix: "10.0.2", gateway: 2 },
  second: { bridge: "br1", prefix: "10.0.3", gateway: 1 },
  bmc: { bridge: "br2", prefix: "169.254.1" },
} as const satisfies Readonly<Record<string, LabSegment>>;

/** What the site's bridge becomes with `replaceRouter`. The bridge itself is the gateway and the DNS server. */
export const NEW_ROUTER_SEGMENT = { ...LAB_SEGMENTS.site, prefix: "192.168.1", gateway: 1 } as const;

/** A veth pair between a node and a bridge. */
export interface NodePort {
  /** The name of the node's end. */
  readonly name: string;
  /** The name of the bridge's end. */
  readonly peer: string;
  readonly mac: string;
  readonly segment: LabSegment;
}

/** Lists the ports of the node with this number. The first one is on the site's network. */
export function listNodePorts(number: number, traits: ContainerTraits): readonly [NodePort, ...NodePort[]] {
  const describePort = (index: number, segment: LabSegment): NodePort => ({
    name: `host${index}`,
    peer: `${index === 0 ? "vb" : `v${index}`}-node${number}`,
    mac: `02:00:00:00:0${index}:${number}`,
    segment,
  });
  return [
    describePort(0, LAB_SEGMENTS.site),
    ...(traits.hasSecondNetwork === true ? [describePort(1, LAB_SEGMENTS.second)] : []),
    ...(traits.hasBmc === true ? [describePort(2, LAB_SEGMENTS.bmc)] : []),
  ];
}
