/**
 * Caches the latest status of each node on the `cctl ui` page. A status query is expensive for a node, so nodes are
 * polled only while a page is open, and once for all tabs. A page never waits for a poll: it gets the cached status now
 * and the new one on its next call.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { createConcurrencyLimiter } from "../../lib/wait/concurrency.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { isOperationFinished } from "../../api/records.ts";
import { createNodeClient } from "../client/client.ts";
import { MAX_CONCURRENT_NODES } from "../nodes/many-nodes.ts";
import type { CctlContext } from "../cli/context.ts";
import { NO_KNOWN_NODES_ERROR, type PinnedNode, listCurrentPinnedNodes, selectorForNode } from "../store/pins.ts";
import { withNodeListReadOnce } from "../store/store.ts";
import { identifyAndRememberSites } from "../sites/identify.ts";
import type { Site } from "../sites/model.ts";
import { pollNode } from "./poll-node.ts";
import { createSilentCctlContext } from "./silent-context.ts";
import type { NodePollResult, CachedNodeStatus } from "./views/snapshot.ts";

export const UI_POLL_INTERVALS_MS = { atRest: 15_000, busy: 3_000, urgent: 1_000 } as const;
/**
 * A status older than this is no longer treated as current. That happens when the tab was hidden or the node is slow.
 */
const STALE_MS = 25_000;

export interface NodeStatusCache {
  /**
   * Returns the cached statuses immediately and starts any polls that are due. `isUrgent` means that the user requested
   * a refresh.
   */
  readonly readStatuses: (isUrgent: boolean) => Promise<Result<readonly CachedNodeStatus[], AppError>>;
  /** Returns the cached statuses without polling any node. */
  readonly known: () => Promise<Result<readonly CachedNodeStatus[], AppError>>;
  /** Marks a node as being changed or just changed, so that it is polled again soon. */
  readonly markActive: (address: string) => void;
  /** Returns the latest warning that cctl would have printed on a terminal. */
  readonly warning: () => string | undefined;
}

type Member = PinnedNode & Pick<CachedNodeStatus, "selector">;

interface CacheEntry {
  lastPoll?: NodePollResult;
  /** The node that `lastPoll` describes. Another may have been enrolled at its address since. */
  polledFingerprint?: string;
  pollCount: number;
  isAsked: boolean;
  isRefreshRequested: boolean;
}

/**
 * Creates the status cache for the named nodes. With no names, it covers all nodes in the cctl store, including those
 * added later.
 */
export async function createNodeStatusCache(
  context: CctlContext,
  names: readonly string[],
): Promise<Result<NodeStatusCache, AppError>> {
  const { clock, store } = context;
  const chosen = await fingerprintsOf({ ...context, store: withNodeListReadOnce(store) }, names);
  if (!chosen.ok) return chosen;
  const entries = new Map<string, CacheEntry>();
  const limit = createConcurrencyLimiter(MAX_CONCURRENT_NODES);
  let warning: string | undefined;
  const members = async (): Promise<Result<readonly Member[], AppError>> => {
    const known = await store.nodes();
    if (!known.ok) return known;
    return ok(
      listCurrentPinnedNodes(known.value)
        .filter(({ fingerprint }) => names.length === 0 || chosen.value.has(fingerprint))
        .map((pin) => ({ ...pin, selector: selectorForNode(known.value, pin) })),
    );
  };
  const entryOf = (address: string): CacheEntry => {
    const entry = entries.get(address) ?? { pollCount: 0, isAsked: false, isRefreshRequested: false };
    entries.set(address, entry);
    return entry;
  };
  // Use both clocks, because the monotonic one stops while a laptop sleeps.
  const ageOf = (lastPoll: NodePollResult | undefined): number =>
    lastPoll === undefined
      ? Infinity
      : Math.max(clock.monotonicMs() - lastPoll.monotonicMs, clock.nowMs() - lastPoll.atMs);
  const readSites = createSiteReader(context, entryOf);
  const toCachedNodes = async (all: readonly Member[]): Promise<readonly CachedNodeStatus[]> => {
    // The statuses are taken first, because a poll that ends while the store is read would have no site yet.
    const nodes = all.map(toCachedNode);
    const sites = await readSites(all);
    return nodes.map((node) => ({ ...node, site: sites.get(node.address) }));
  };
  const toCachedNode = ({ address, name = address, selector }: Member): CachedNodeStatus => {
    const { lastPoll, pollCount } = entryOf(address);
    const ageMs = ageOf(lastPoll);
    return { address, name, selector, pollCount, lastPoll, ageMs, isStale: ageMs > STALE_MS };
  };
  const pollIfDue = async (
    pollContext: CctlContext,
    { address, fingerprint }: Member,
    isUrgent: boolean,
  ): Promise<void> => {
    const entry = entryOf(address);
    const isBusy =
      entry.lastPoll?.watched !== undefined && !isOperationFinished(entry.lastPoll.watched.operation.phase);
    const pace = isUrgent || entry.isRefreshRequested ? "urgent" : isBusy ? "busy" : "atRest";
    if (entry.isAsked || ageOf(entry.lastPoll) < UI_POLL_INTERVALS_MS[pace]) return;
    entry.isAsked = true;
    entry.isRefreshRequested = false;
    entry.lastPoll = await limit(() => pollNode(pollContext, address, entry.lastPoll, (text) => (warning = text)));
    entry.polledFingerprint = fingerprint;
    entry.pollCount += 1;
    entry.isAsked = false;
  };
  const first = await members();
  if (!first.ok) return first;
  if (first.value.length === 0) return err(NO_KNOWN_NODES_ERROR);
  return ok({
    async readStatuses(isUrgent) {
      const all = await members();
      if (!all.ok) return all;
      const cached = await toCachedNodes(all.value);
      const pollContext = { ...context, store: withNodeListReadOnce(store) };
      for (const member of all.value) void pollIfDue(pollContext, member, isUrgent);
      return ok(cached);
    },
    async known() {
      const all = await members();
      return all.ok ? ok(await toCachedNodes(all.value)) : all;
    },
    markActive: (address) => void (entryOf(address).isRefreshRequested = true),
    warning: () => warning,
  });
}

/** Returns a function that identifies the sites. It reads the store again only after a poll has finished. */
function createSiteReader(
  context: CctlContext,
  entryOf: (address: string) => CacheEntry,
): (all: readonly Member[]) => Promise<ReadonlyMap<string, Site>> {
  let last: { readonly polls: string; readonly sites: Promise<ReadonlyMap<string, Site>> } | undefined;
  return (all) => {
    const polls = all.map(({ address }) => `${address} ${entryOf(address).pollCount}`).join();
    if (last?.polls === polls) return last.sites;
    const statuses = all.flatMap(({ address }) => {
      const { lastPoll, polledFingerprint = "" } = entryOf(address);
      return lastPoll?.status.ok === true ? [[polledFingerprint, lastPoll.status.value] as const] : [];
    });
    last = { polls, sites: identifyAndRememberSites(createSilentCctlContext(context), new Map(statuses)) };
    return last.sites;
  };
}

async function fingerprintsOf(context: CctlContext, names: readonly string[]): Promise<Result<Set<string>, AppError>> {
  const fingerprints = new Set<string>();
  for (const name of names) {
    // Creating a client rejects a bad name with the same error as every other command.
    const client = await createNodeClient(createSilentCctlContext(context), name);
    if (!client.ok) return client;
    const target = await context.store.resolve(name);
    if (target.ok && target.value.pinned !== undefined) fingerprints.add(target.value.pinned.fingerprint);
  }
  return ok(fingerprints);
}
