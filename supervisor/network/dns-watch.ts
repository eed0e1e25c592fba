/**
 * Reports when DNS stops working. A site without internet access may never have DNS, so silent servers are a problem
 * only if they have responded before, or if the cluster's endpoint does not resolve without them. Having no server at
 * all is also a problem on a node that runs CoreDNS, which exits if it has none to forward to.
 */
import type { Document } from "../../config/document.ts";
import { isHostName, resolveName } from "../../provision/first-boot/probe-network.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import {
  type Watcher,
  type WatcherDependencies,
  createWatcher,
  createWatcherStateStore,
  recordWatcherEvents,
} from "../node/watch-loop.ts";
import { POD_LOG_DIRECTORY } from "../space/model.ts";
import { describeDnsOutage, findRespondingDnsServers, readDnsServers } from "./dns.ts";

interface DnsWatchDependencies extends WatcherDependencies {
  /** Returns undefined while the node should not be watched. */
  readonly document: () => Document | undefined;
}

const POLL_MS = 120_000;
const RETRY_MS = 15_000;
/** One lost packet is not an outage. */
const FAILURES_TO_REPORT = 3;
const CORE_DNS_MESSAGE =
  "CoreDNS cannot start, because this node has no DNS server; set dns.servers in the document (the server need not respond) or provide one by DHCP, then delete the CoreDNS pods";

export function createDnsWatcher(
  watch: DnsWatchDependencies,
): Watcher & { readonly healthProblems: () => readonly HealthProblem[] } {
  /** Holds the servers that have responded. It must outlast a reboot, because a power cut also hits the router. */
  const memory = createWatcherStateStore<readonly string[]>(watch, []);
  let failures = 0;
  let message: string | undefined;

  const isEndpointUnresolved = async ({ cluster: { endpoint } }: Document): Promise<boolean> =>
    endpoint !== undefined && isHostName(endpoint) && (await resolveName(watch.host, endpoint, 4_000)).length === 0;

  /** The kubelet keeps a log directory for each of its pods, also for one that crashes. */
  async function hasCoreDnsPod(): Promise<boolean> {
    const pods = await watch.host.files.list(POD_LOG_DIRECTORY);
    return pods.ok && pods.value.some((name) => name.startsWith("kube-system_coredns-"));
  }

  async function poll(): Promise<void> {
    const document = watch.document();
    if (document === undefined) return;
    const servers = await readDnsServers(watch.host);
    const responding = await findRespondingDnsServers(watch.host, servers);
    const proven = servers.filter((server) => responding.includes(server) || memory.value.includes(server));
    if (responding.length > 0) memory.value = proven.toSorted();
    const stopsCoreDns = servers.length === 0 && (await hasCoreDnsPod());
    const isMissed =
      responding.length === 0 && (proven.length > 0 || stopsCoreDns || (await isEndpointUnresolved(document)));
    failures = isMissed ? failures + 1 : 0;
    const before = message;
    const outage = stopsCoreDns ? CORE_DNS_MESSAGE : describeDnsOutage(servers);
    message = failures < FAILURES_TO_REPORT ? undefined : outage;
    if (message === before) return;
    if (message !== undefined) recordWatcherEvents(watch, { kind: "network", severity: "warning", message });
    else if (responding.length > 0)
      recordWatcherEvents(watch, { kind: "network", severity: "info", message: "DNS responds again" });
  }

  const pollMs = (): number => (failures === 0 ? POLL_MS : RETRY_MS);
  return {
    healthProblems: () => (message === undefined ? [] : [{ name: "dns", message }]),
    ...createWatcher(watch, { poll, memory, pollMs, isSlow: true, failure: "failed to check the DNS servers" }),
  };
}
