/** Reads and probes the DNS servers that systemd-resolved uses. */
import type { Host } from "../../lib/core/ports.ts";
import { parseNameservers } from "../../provision/machine/facts.ts";

const PROBE_TIMEOUT_MS = 3_000;

export async function readDnsServers({ files }: Host): Promise<readonly string[]> {
  const text = await files.readText("/run/systemd/resolve/resolv.conf");
  return text.ok ? parseNameservers(text.value) : [];
}

export async function findRespondingDnsServers(host: Host, servers: readonly string[]): Promise<readonly string[]> {
  const responds = await Promise.all(servers.map((server) => host.probeDns({ server, timeoutMs: PROBE_TIMEOUT_MS })));
  return servers.filter((_, at) => responds[at]);
}

export const describeDnsOutage = (servers: readonly string[]): string =>
  servers.length === 0
    ? "no DNS server is configured; provide one by DHCP, or set dns.servers in the document"
    : `no response from DNS server ${servers.join(" or ")}; check the router, or set dns.servers in the document`;
