/** Validates the fields of a static address. Each function returns the problem with its fix, or undefined. */
import {
  getIpFamily,
  isAssignableAddress,
  isIpv6LinkLocal,
  isUsableHostInSubnet,
  parseCidr,
  parseIp,
} from "../../config/ip.ts";

const MAX_DNS_SERVERS = 3;

export function findAddressProblem(text: string): string | undefined {
  if (parseIp(text) !== undefined)
    return `address ${text} needs a prefix length, such as ${text}/${getIpFamily(text) === 4 ? "24 for 255.255.255.0" : 64}`;
  const cidr = parseCidr(text);
  if (cidr === undefined || cidr.prefix === 0) return `invalid address "${text}"; write it like 192.0.2.10/24`;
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
    : `gateway ${text} is not a host in the subnet of ${address}; check both`;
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
