/**
 * Reports when DNS stops working. A site without internet access may never have DNS, so silent servers are a problem
 * only if they have responded before, or if the cluster's endpoint does not resolve without them.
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
import { describeDnsOutage, findRespondingDnsServers, readDnsServers } from "./dns.ts";

interface DnsWatchDependencies extends WatcherDependencies {
  /** Returns undefined while the node should not be watched. */
  readonly document: () => Document | undefined;
}

const POLL_MS = 120_000;
const RETRY_MS = 15_000;
/** One lost packet is not an outage. */
const FAILURES_TO_REPORT = 3;

export function createDnsWatcher(
  watch: DnsWatchDependencies,
): Watcher & { readonly healthProblems: () => readonly HealthProblem[] } {
  /** Holds the servers that have responded. It must outlast a reboot, because a power cut also hits the router. */
  const memory = createWatcherStateStore<readonly string[]>(watch, []);
  let failures = 0;
  let message: string | undefined;

  const isEndpointUnresolved = async ({ cluster: { endpoint } }: Document): Promise<boolean> =>
    endpoint !== undefined && isHostName(endpoint) && (await resolveName(watch.host, endpoint, 4_000)).length === 0;

  async function poll(): Promise<void> {
    const document = watch.document();
    if (document === undefined) return;
    const servers = await readDnsServers(watch.host);
    const responding = await findRespondingDnsServers(watch.host, servers);
    const proven = servers.filter((server) => responding.includes(server) || memory.value.includes(server));
    if (responding.length > 0) memory.value = proven.toSorted();
    const isMissed = responding.length === 0 && (proven.length > 0 || (await isEndpointUnresolved(document)));
    failures = isMissed ? failures + 1 : 0;
    const before = message;
    message = failures < FAILURES_TO_REPORT ? undefined : describeDnsOutage(servers);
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
