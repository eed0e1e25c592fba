/** Reads and probes the DNS servers that systemd-resolved uses. */
import type { HealthProblem } from "../../api/checks/model.ts";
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

export const describeDnsOutage = (servers: readonly string[]): HealthProblem =>
  servers.length === 0
    ? {
        code: "dns-silent",
        cause: "no DNS server is configured",
        fix: "provide one by DHCP, or set dns.servers in the document",
      }
    : { code: "dns-silent", cause: `no response from DNS server ${servers.join(" or ")}` };
