/** Describes a node's network in the same way for the console, cctl and the web UI. */
import type { NetworkAnswer, NetworkInterface, StaticAddressBody } from "../network.ts";

export const formatList = (items: readonly string[] | undefined): string =>
  items === undefined ? "unknown" : items.join(", ") || "none";

/** Many drivers drop the carrier once or twice while they start. */
const MAX_NORMAL_CARRIER_LOSSES = 2;

export const describeCarrier = ({ hasCarrier, carrierLosses = 0 }: NetworkInterface): string =>
  `${hasCarrier ? "carrier" : "no carrier"}${carrierLosses > MAX_NORMAL_CARRIER_LOSSES ? ` (lost ${carrierLosses} times since the boot)` : ""}`;

export const describeInterface = (link: NetworkInterface): string =>
  `${link.name}: ${describeCarrier(link)}, MAC ${link.mac}`;

export const describeAddresses = ({ addresses }: NetworkInterface): string =>
  formatList(addresses.map(({ address, isDynamic }) => `${address} (${isDynamic ? "dynamic" : "static"})`));

export const formatNetworkLines = ({ interfaces, dnsServers, checks = [] }: NetworkAnswer): readonly string[] => [
  ...(interfaces.length === 0 ? ["no network interface found"] : []),
  ...interfaces.flatMap((link) => [
    describeInterface(link),
    `  address ${describeAddresses(link)}; gateway ${formatList(link.gateways)}; DNS ${formatList(link.dnsServers)}`,
  ]),
  `DNS servers in use: ${formatList(dnsServers)}`,
  ...checks.map(({ name, result, message }) => `check ${name}: ${result}: ${message}`),
];

export const describeStaticAddress = ({
  interface: name,
  address,
  gateway = "none",
  dnsServers = [],
  vlan,
}: StaticAddressBody): string =>
  `${address} on ${vlan === undefined ? name : `VLAN ${vlan} of ${name}`}, gateway ${gateway}, DNS ${formatList(dnsServers)}`;
