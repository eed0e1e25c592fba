/** Validates what is set at the console. Each `find` function returns the problem with its fix, or undefined. */
import type { Document } from "../../config/document.ts";
import {
  getIpFamily,
  isAssignableAddress,
  isInAnyRange,
  isIpv6LinkLocal,
  isUsableHostInSubnet,
  parseCidr,
  parseIp,
  parseNetmask,
} from "../../config/values/ip.ts";

const MAX_DNS_SERVERS = 3;

/** Turns a netmask after a slash or a space into a prefix length. Any other text is returned as it is. */
export function normalizeAddress(text: string): string {
  const [, address, length] = /^([^\s/]+)(?:\s*\/\s*|\s+)(\S+)$/.exec(text) ?? [];
  if (address === undefined || length === undefined || parseIp(address) === undefined) return text;
  const isNetmask = parseIp(length)?.family === getIpFamily(address);
  return `${address}/${(isNetmask ? parseNetmask(length) : undefined) ?? length}`;
}

export function findAddressProblem(text: string): string | undefined {
  if (parseIp(text) !== undefined)
    return `address ${text} needs a prefix length, such as ${text}/${getIpFamily(text) === 4 ? "24 for 255.255.255.0" : 64}`;
  const cidr = parseCidr(text);
  if (cidr === undefined || cidr.prefix === 0)
    return `invalid address "${text}"; write it like 192.0.2.10/24 or 192.0.2.10 255.255.255.0`;
  return isAssignableAddress(cidr.ip) && !isIpv6LinkLocal(cidr.ip) && isUsableHostInSubnet(cidr, cidr.ip)
    ? undefined
    : `address ${text} is reserved; use a host address of the site's network`;
}

export function findGatewayProblem(text: string, address: string): string | undefined {
  const [ip, subnet] = [parseIp(text), parseCidr(address)];
  if (ip === undefined || !isAssignableAddress(ip) || ip.family !== subnet?.ip.family)
    return `invalid gateway "${text}"; use the router's IPv${getIpFamily(address)} address, without a prefix length`;
  if (ip.value === subnet.ip.value) return `gateway ${text} is this machine's own address; use the router's`;
  // Hosting providers assign a single address, whose gateway is necessarily outside its subnet.
  return subnet.first === subnet.last || isIpv6LinkLocal(ip) || isUsableHostInSubnet(subnet, ip)
    ? undefined
    : `gateway ${text} is not a host in the subnet of ${address}; check both, or use the prefix length /${ip.family === 4 ? 32 : 128} if your provider's gateway is outside it`;
}

export function findDnsProblem(servers: readonly string[]): string | undefined {
  const invalid = servers.find((server) => {
    const ip = parseIp(server);
    return ip === undefined || !isAssignableAddress(ip);
  });
  if (invalid !== undefined) return `invalid DNS server "${invalid}"; use an IP address such as 192.0.2.1`;
  return servers.length > MAX_DNS_SERVERS ? `too many DNS servers; give at most ${MAX_DNS_SERVERS}` : undefined;
}

export const findVlanProblem = (text: string): string | undefined =>
  /^[1-9]\d*$/.test(text) && Number(text) <= 4094
    ? undefined
    : `invalid VLAN ID "${text}"; use a number from 1 to 4094`;

/** Lists what may keep cctl from reaching the node at a lease. `address` is undefined while there is none. */
export function listLeaseWarnings(document: Document | undefined, address: string | undefined): readonly string[] {
  if (address === undefined)
    return ["no DHCP server has responded yet; the node keeps trying, so check the cable and the router"];
  const { listen = [], allowFrom = [] } = document?.api ?? {};
  const excludesLease = (ranges: readonly string[]): boolean => ranges.length > 0 && !isInAnyRange(ranges, address);
  const otherWay = "give your computer an address in the node's old subnet instead";
  return [
    ...(excludesLease(listen) ? [`api.listen excludes ${address}; ${otherWay}`] : []),
    ...(excludesLease(allowFrom) ? [`api.allowFrom may exclude the new network; if cctl is refused, ${otherWay}`] : []),
    ...(document?.firewall === undefined || document.firewall.operators.includes("0.0.0.0/0")
      ? []
      : ["if the firewall blocks cctl, press f on the status screen"]),
  ];
}
