/** Checks the way from the node to its cluster. The results are ordered so that the first failure explains the others. */
import { formatCauseAndFix } from "../../api/checks/report.ts";
import type { NetworkCheck } from "../../api/network.ts";
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { getVirtualIp } from "../../k0s/addresses.ts";
import { parseKubeconfigCredentials } from "../../k0s/membership/parse.ts";
import { ADMIN_KUBECONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { probeAddressOwners } from "../../k0s/vip/probe.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { Host } from "../../lib/core/ports.ts";
import { formatIsoMinute } from "../../provision/first-boot/clock.ts";
import { isHostName, isKubernetesApiResponding, resolveName } from "../../provision/first-boot/probe-network.ts";
import { findOwnAddressOnLink } from "../../provision/machine/addresses.ts";
import { findDefaultRoute, isPhysicalNic, type NetworkState } from "../../provision/machine/facts.ts";
import { isClockSynced } from "../../provision/machine/read-clock.ts";
import { findLinkById } from "../../provision/network/parse.ts";
import { describeDnsOutage, findRespondingDnsServers, readDnsServers } from "./dns.ts";

type Outcome = Omit<NetworkCheck, "name">;

const passed = (message: string): Outcome => ({ result: "ok", message });
const failed = (message: string): Outcome => ({ result: "failed", message });

const REUSE_MS = 10_000;

export type NetworkChecker = (
  network: NetworkState,
  document: Document | undefined,
  options: { readonly mayReuse: boolean },
) => Promise<readonly NetworkCheck[]>;

/** A check takes seconds, so clients that poll share one that is running or has just ended, unless the network has changed. */
export function createNetworkChecker(host: Host): NetworkChecker {
  let last: { readonly key: string; readonly checks: ReturnType<NetworkChecker>; expiresMs: number } | undefined;
  return (network, document, { mayReuse }) => {
    const key = JSON.stringify(network);
    if (mayReuse && last?.key === key && host.clock.monotonicMs() < last.expiresMs) return last.checks;
    const run = { key, checks: runNetworkChecks(host, network, document), expiresMs: Infinity };
    last = run;
    return run.checks.finally(() => (run.expiresMs = host.clock.monotonicMs() + REUSE_MS));
  };
}

async function runNetworkChecks(
  host: Host,
  network: NetworkState,
  document: Document | undefined,
): Promise<readonly NetworkCheck[]> {
  const [gateway, dns, time, endpoint] = await Promise.all([
    checkGateway(host, network),
    checkDns(host),
    checkTime(host),
    checkEndpoint(host, document),
  ]);
  return [
    { name: "gateway", ...gateway },
    { name: "dns", ...dns },
    { name: "time", ...time },
    { name: "endpoint", ...endpoint },
  ];
}

/** A router responds to ARP and neighbour discovery even if it drops pings. */
async function checkGateway(host: Host, network: NetworkState): Promise<Outcome> {
  if (!network.links.some((link) => isPhysicalNic(link) && link.hasCarrier))
    return failed("no interface has a carrier; check the cable and the switch");
  const { device = "", gateway } =
    findDefaultRoute(network.routes.filter((route) => route.gateway !== undefined)) ?? {};
  const link = findLinkById(network, device);
  if (gateway === undefined || link === undefined)
    return failed("no gateway is configured; provide one by DHCP or with a static address");
  const own = findOwnAddressOnLink(link, gateway);
  const owners = await probeAddressOwners(host, { device, address: gateway, ...(own !== undefined && { own }) });
  if (owners === undefined) return failed(`failed to probe ${gateway}; check that ${device} is up`);
  return owners.length > 0
    ? passed(`${gateway} responds on ${device}`)
    : failed(`${gateway} does not respond on ${device}; check the router, the cable and the VLAN`);
}

async function checkDns(host: Host): Promise<Outcome> {
  const servers = await readDnsServers(host);
  const responding = await findRespondingDnsServers(host, servers);
  if (responding.length === 0) return failed(formatCauseAndFix(describeDnsOutage(servers)));
  return passed(
    servers.map((server) => `${server} ${responding.includes(server) ? "responds" : "does not respond"}`).join(", "),
  );
}

async function checkTime(host: Host): Promise<Outcome> {
  const now = formatIsoMinute(host.clock.nowMs());
  return (await isClockSynced(host))
    ? passed(`${now}, set by NTP`)
    : failed(`${now}, not set by NTP; allow UDP port 123, or set time.servers in the document`);
}

async function checkEndpoint(host: Host, document: Document | undefined): Promise<Outcome> {
  const url = document && URL.parse((await findApiServer(host, document)) ?? "");
  if (!url) return { result: "skipped", message: "the node has no cluster endpoint" };
  if (isHostName(url.hostname) && (await resolveName(host, url.hostname, 4_000)).length === 0)
    return failed(`${url.hostname} does not resolve; check its DNS record`);
  return (await isKubernetesApiResponding(host, url.origin))
    ? passed(`Kubernetes responds at ${url.host}`)
    : failed(`Kubernetes does not respond at ${url.host}; check the controllers and any firewall on the way`);
}

async function findApiServer({ files }: Host, { cluster, ha, k0s }: Document): Promise<string | undefined> {
  const name = cluster.endpoint ?? getVirtualIp(ha);
  const port = Number(getValueAtPath(k0s.patch, ["spec", "api", "port"]) ?? 6443);
  if (name !== undefined) return `https://${formatNodeAddress({ host: name, port })}`;
  for (const path of [KUBELET_KUBECONFIG_PATH, ADMIN_KUBECONFIG_PATH]) {
    const text = await files.readText(path);
    if (text.ok) return parseKubeconfigCredentials(text.value)?.server;
  }
  return undefined;
}
