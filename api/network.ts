/** The types of the routes under `/v1/network`. */

export interface NetworkInterface {
  readonly name: string;
  /** `physical`, `bond`, `vlan` or `bridge`. */
  readonly kind: string;
  readonly mac: string;
  readonly hasCarrier: boolean;
  /** How often the interface has lost its carrier since the boot. */
  readonly carrierLosses?: number;
  /** The global addresses with their prefix length. A dynamic one comes from DHCP or a router advertisement. */
  readonly addresses: readonly { readonly address: string; readonly isDynamic: boolean }[];
  /** The routers of the interface's default routes. */
  readonly gateways: readonly string[];
  /** Absent if systemd-resolved could not be queried. */
  readonly dnsServers?: readonly string[];
  /** Set if the document's `links` configure the interface, so that the console cannot give it an address. */
  readonly isInDocument?: true;
  /** Whether the console can add a DHCP lease beside the document's static address, or has added one. */
  readonly consoleLease?: "possible" | "added";
}

export interface NetworkCheck {
  readonly name: "gateway" | "dns" | "time" | "endpoint";
  readonly result: "ok" | "failed" | "skipped";
  /** What was found, and the fix if the check failed. */
  readonly message: string;
}

export interface NetworkAnswer {
  /** The interfaces to the site's network. Those of pods and overlays are left out. */
  readonly interfaces: readonly NetworkInterface[];
  /** The DNS servers in use. The document's `dns.servers` replace those of the interfaces. */
  readonly dnsServers: readonly string[];
  /** Present with `check=true`. */
  readonly checks?: readonly NetworkCheck[];
}

export interface StaticAddressBody {
  readonly interface: string;
  readonly address: string;
  readonly gateway?: string;
  readonly dnsServers?: readonly string[];
  readonly vlan?: number;
}

export interface StaticAddressAnswer {
  /** Why the saved setting does not work yet, such as a missing carrier. */
  readonly warnings: readonly string[];
}

/** The address that a node keeps as a second one, because its DHCP lease has moved to another subnet. */
export interface KeptAddress {
  readonly address: string;
  readonly prefix: number;
  /** The name of the link that has both addresses. */
  readonly link: string;
  /** The node's address in the new subnet. */
  readonly lease: string;
  /** The other members of the cluster that were found on the link, each with its address in the new subnet. */
  readonly members?: readonly { readonly mac: string; readonly address: string }[];
}

export interface ReleaseAddressAnswer {
  /** False if the node kept no address. */
  readonly released: boolean;
}

export interface ConsoleLeaseBody {
  readonly interface: string;
}

export interface ConsoleLeaseAnswer {
  /** The leased address. Absent if no DHCP server has responded yet. */
  readonly address?: string;
  /** Why cctl may not reach the node at that address. */
  readonly warnings: readonly string[];
}
