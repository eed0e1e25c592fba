import type { Document } from "../config/document.ts";
import { isLinkLocal, parseIp } from "../config/ip.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import { valueAt } from "./merge.ts";

const isV6 = (address: string): boolean => address.includes(":");

const withoutPrefix = (address: string): string => address.split("/", 1)[0] ?? address;

const overlayAddresses = (document: Document): readonly string[] =>
  (document.wireguard.find((link) => link.nodeAddress)?.address ?? []).map(withoutPrefix).filter((address) => {
    const ip = parseIp(address);
    return ip === undefined || !isLinkLocal(ip);
  });

/** Among several overlay addresses the first of podCIDR's family is the node address. */
export function overlayAddress(document: Document): string | undefined {
  const addresses = overlayAddresses(document);
  return addresses.find((address) => isV6(address) === isV6(document.network.podCIDR)) ?? addresses[0];
}

/** Pods with an address of each family. A worker's document says it too: its kubelet does not start with one address less. */
export const isDualStack = (document: Document): boolean =>
  valueAt(document.k0s.patch, ["spec", "network", "dualStack", "enabled"]) === true;

/** What the kubelet is told of the node's addresses: none where k0s may choose. */
export function nodeIps(document: Document, recorded: RecordedAddresses): readonly string[] {
  const overlay = overlayAddress(document);
  const first = overlay ?? recorded.nodeIp;
  if (first === undefined) return [];
  const second =
    overlay === undefined
      ? recorded.secondNodeIp
      : overlayAddresses(document).find((address) => isV6(address) !== isV6(overlay));
  return second === undefined || !isDualStack(document) ? [first] : [first, second];
}

export const runsControlPlane = (document: Document): boolean => document.role !== "worker";

/**
 * What a node with the document and this own address (of its VRRP interface, or of its default route; absent where
 * k0s may choose) records when it enters service. An overlay that is the node address wins; only VRRP stays on
 * the link its peers are on. `second`: its address of the other family, which only a cluster of two families asks for.
 */
export function addressesToRecord(document: Document, own: string | undefined, second?: string): RecordedAddresses {
  const overlay = overlayAddress(document);
  const address = overlay ?? own;
  if (address === undefined) return {};
  const isUnicast = document.ha.enabled && document.ha.unicastPeers.length > 0 && own !== undefined;
  return {
    ...(runsControlPlane(document) ? { apiAddress: address, peerAddress: address } : {}),
    nodeIp: address,
    ...(second === undefined || overlay !== undefined || !isDualStack(document) ? {} : { secondNodeIp: second }),
    ...(isUnicast ? { unicastSourceIp: own } : {}),
  };
}
