import type * as types from "ip-address";

/** Loaded for the first IPv6 address, or the first that has to be spelled: most documents have neither. */
const library = (): typeof types => require("ip-address") as typeof types;

/** 4 or 6, and the address as a number. */
export interface Ip {
  readonly family: 4 | 6;
  readonly value: bigint;
}

/** An address with its prefix length, and the network it lies in. */
export interface Cidr {
  readonly ip: Ip;
  readonly prefix: number;
  readonly first: bigint;
  readonly last: bigint;
  readonly hasHostBits: boolean;
}

/** `ffff:` six times and an IPv4 address; INET6_ADDRSTRLEN without its NUL. The library takes its time over longer text. */
const LONGEST = 45;
const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;

/** No prefix, no zone, no leading zeros (`010.9.0.7` is octal to some programs). */
export function parseIp(text: string): Ip | undefined {
  if (IPV4.test(text))
    return { family: 4, value: BigInt(text.split(".").reduce((sum, byte) => sum * 256 + Number(byte), 0)) };
  if (text.length > LONGEST || !text.includes(":") || /[/%\s]/.test(text)) return undefined;
  const { Address6 } = library();
  return Address6.isValid(text) ? { family: 6, value: new Address6(text).bigInt() } : undefined;
}

export function parseCidr(text: string): Cidr | undefined {
  const match = /^([^/]+)\/(0|[1-9]\d{0,2})$/.exec(text);
  const ip = match?.[1] === undefined ? undefined : parseIp(match[1]);
  if (match === null || ip === undefined) return undefined;
  const bits = ip.family === 4 ? 32 : 128;
  const prefix = Number(match[2]);
  if (prefix > bits) return undefined;
  const host = (1n << BigInt(bits - prefix)) - 1n;
  const first = ip.value & ~host;
  return { ip, prefix, first, last: first | host, hasHostBits: first !== ip.value };
}

export const overlaps = (a: Cidr, b: Cidr): boolean =>
  a.ip.family === b.ip.family && a.first <= b.last && b.first <= a.last;

export const contains = (range: Cidr, ip: Ip): boolean =>
  range.ip.family === ip.family && range.first <= ip.value && ip.value <= range.last;

/** `10.9.0.7/24` → `10.9.0.0/24`; text that is no CIDR stays. */
export function maskCidr(text: string): string {
  const cidr = parseCidr(text);
  if (cidr === undefined || !cidr.hasHostBits) return text;
  const address = library()[cidr.ip.family === 4 ? "Address4" : "Address6"].fromBigInt(cidr.first);
  return `${address.correctForm()}/${cidr.prefix}`;
}

/** The one spelling of an address, with or without a prefix; other text stays. */
export function plainIp(text: string): string {
  const [address = "", ...prefix] = text.split("/");
  const ip = parseIp(address);
  return ip?.family === 6 ? [library().Address6.fromBigInt(ip.value).correctForm(), ...prefix].join("/") : text;
}

/** Equal networks have equal keys, however they are written. */
export const cidrKey = (cidr: Cidr): string => `${cidr.ip.family}:${cidr.first}/${cidr.prefix}`;

/** Addresses valid on one link only: 169.254.0.0/16 and fe80::/10. The kubelet takes none of them. */
export const isLinkLocal = ({ family, value }: Ip): boolean =>
  family === 4 ? value >> 16n === 0xa9_fen : value >> 118n === 0x3fan;

/** Whether one machine can have it: neither unspecified, nor loopback, nor multicast or above. */
export function isHostAddress({ family, value }: Ip): boolean {
  if (family === 6) return value > 1n && value >> 120n !== 0xffn;
  const first = value >> 24n;
  return first !== 0n && first !== 127n && first < 224n;
}

/** `::ffff:192.0.2.1` is how a program sees an IPv4 address. No link has it, and no packet comes from it. */
export const isMapped = ({ family, value }: Ip): boolean => family === 6 && value >> 32n === 0xff_ffn;

/** A host address in the form in which a link has it. */
export const isMachineAddress = (ip: Ip): boolean => isHostAddress(ip) && !isMapped(ip);

/** In the network, and neither its own address nor that of its broadcasts. */
export const isMachineIn = (network: Cidr, ip: Ip): boolean =>
  contains(network, ip) &&
  (network.last - network.first < 2n || (ip.value !== network.first && (ip.family === 6 || ip.value !== network.last)));
