/** Parses the packets and tool output that show who holds or advertises a virtual IP. */
import { Address4, Address6 } from "ip-address";
import { parseDocument } from "yaml";
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";

/** One VRRP advertisement (RFC 3768 section 5.1, RFC 9568 section 5.1: the first four bytes are the same). */
export interface VrrpAdvertisement {
  /** The sender's IP address. */
  readonly from: string;
  readonly virtualRouterId: number;
  readonly priority: number;
}

const hex = (bytes: Uint8Array): string => [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const formatIpv6 = (bytes: Uint8Array): string => Address6.fromBigInt(BigInt(`0x${hex(bytes)}`)).correctForm();
const formatMac = (bytes: Uint8Array): string => [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join(":");

/**
 * Parses a VRRP advertisement, or returns undefined for any other packet. An IPv4 packet includes its IP header
 * (raw(7)). An IPv6 packet does not, so its sender is passed as `from`.
 */
export function parseVrrpAdvertisement(bytes: Uint8Array, from?: Uint8Array): VrrpAdvertisement | undefined {
  const headerBytes = from === undefined ? ((bytes[0] ?? 0) & 0x0f) * 4 : 0;
  if (from === undefined && (headerBytes < 20 || (bytes[0] ?? 0) >> 4 !== 4 || bytes[9] !== 112)) return undefined;
  const [kind, virtualRouterId, priority] = bytes.subarray(headerBytes, headerBytes + 3);
  if (kind === undefined || virtualRouterId === undefined || priority === undefined) return undefined;
  const [version, type] = [kind >> 4, kind & 0x0f];
  if (type !== 1 || version < 2 || version > 3) return undefined;
  const sender = from === undefined ? [...bytes.subarray(12, 16)].join(".") : formatIpv6(from);
  return { from: sender, virtualRouterId, priority };
}

const ALL_ONES_16 = 0xffn << 120n;

/**
 * Builds an IPv6 Neighbor Solicitation (RFC 4861, section 4.3) and the solicited-node multicast group to send it to
 * (RFC 4291, section 2.7.1).
 */
export function buildNeighbourSolicitation(
  address: string,
  mac: string,
): { readonly group: Uint8Array; readonly message: Uint8Array } {
  const target = ipv6Bytes(address);
  const group = ipv6BytesOfValue((ALL_ONES_16 | (0x02n << 112n) | (0x01n << 32n) | (0xffn << 24n)) as bigint);
  group.set(target.subarray(13), 13);
  const source = mac.split(":").map((byte) => Number.parseInt(byte, 16));
  return { group, message: Uint8Array.from([135, 0, 0, 0, 0, 0, 0, 0, ...target, 1, 1, ...source]) };
}

const ipv6Bytes = (address: string): Uint8Array => ipv6BytesOfValue(new Address6(address).bigInt());
const ipv6BytesOfValue = (value: bigint): Uint8Array =>
  Uint8Array.from({ length: 16 }, (_, at) => Number((value >> BigInt(8 * (15 - at))) & 0xffn));

/**
 * Returns the MAC address in a Neighbor Advertisement for this address (RFC 4861, section 4.4), or undefined for any
 * other packet.
 */
export function parseNeighbourAdvertisement(bytes: Uint8Array, address: string): string | undefined {
  if (bytes[0] !== 136 || bytes.length < 24 || hex(bytes.subarray(8, 24)) !== hex(ipv6Bytes(address))) return undefined;
  for (let at = 24; at + 8 <= bytes.length; at += (bytes[at + 1] ?? 0) * 8) {
    if (bytes[at] === 2 && bytes[at + 1] === 1) return formatMac(bytes.subarray(at + 2, at + 8));
    if (bytes[at + 1] === 0) return undefined;
  }
  return undefined;
}

/**
 * Returns the distinct MAC addresses in arping(8)'s output, in lower case. The exit status is not used, because it
 * depends on the options.
 */
export function parseArping(stdout: string): readonly string[] {
  const found = [...stdout.matchAll(/^\w+ reply from \S+ \[([0-9A-Fa-f:]{17})\]/gm)].map(([, mac = ""]) => mac);
  return [...new Set(found.map((mac) => mac.toLowerCase()))];
}

const advertisementsSchema = z.array(
  z.strictObject({ from: z.string(), virtualRouterId: z.number(), priority: z.number() }),
);
const macListSchema = z.array(z.string().regex(/^[0-9a-f:]{17}$/));

/** Parses the output of `corium link vrrp`. */
export const parseVrrpCaptureOutput = (stdout: string): readonly VrrpAdvertisement[] | undefined =>
  advertisementsSchema.safeParse(parseJson(stdout)).data;

/** Parses the output of `corium link ask`. */
export const parseNeighbourProbeMacs = (stdout: string): readonly string[] | undefined =>
  macListSchema.safeParse(parseJson(stdout)).data;

/**
 * Returns true if the kernel lists the address as local. `text` is the content of /proc/net/if_inet6 for IPv6, or of
 * /proc/net/fib_trie for IPv4.
 */
export function isLocalIpInProcNet(address: string, text: string): boolean {
  if (address.includes(":")) {
    const wanted = hex(ipv6Bytes(address));
    return text.split("\n").some((line) => line.startsWith(wanted));
  }
  const wanted = new Address4(address).correctForm().replaceAll(".", "\\.");
  return new RegExp(`\\|-- ${wanted}\\n(?:\\s+/\\d+ (?!host LOCAL).*\\n)*\\s+/32 host LOCAL`).test(text);
}

/** Returns the VRRP password in the text of a k0s.yaml. */
export function parseRenderedVrrpPassword(k0sConfig: string): string | undefined {
  const path = ["spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances", 0, "authPass"];
  const password = parseDocument(k0sConfig).getIn(path);
  return typeof password === "string" ? password : undefined;
}
