/**
 * Simulates as much of etcd as tests need: members reach each other on port 2380, one leads while there is a quorum,
 * and the others replicate its objects. For simplicity, a follower copies the whole store whenever it has changed. A
 * leader that stops cleanly waits until a majority has its objects, as etcd's writes do. A killed leader can lose the
 * last half second of writes.
 */
import { join } from "node:path";
import { callApi } from "../api-client.ts";
import { readPair } from "../certificates.ts";
import type { ClusterConfig } from "../config.ts";
import { numberAt, textAt } from "../config-values.ts";
import { pacedClock } from "../pace.ts";
import { withSans } from "../pki.ts";
import type { KubeObject } from "../resources.ts";
import { log, SimError } from "../stand-in.ts";
import type { Store } from "../store.ts";
import { listenTls } from "../tls-server.ts";
import { createPromotion } from "./learners.ts";
import { memberName, peerConfig, peerUrl, readMembers, writeMembers, type Members } from "./members.ts";

export interface Leader {
  /** The URL of the leader's API, or undefined if this node is the leader. */
  readonly api?: string;
}

export interface Cluster {
  isLeader(): boolean;
  /**
   * Returns the leader. It is undefined without a quorum and on a learner; then nothing can be written and the API is
   * not ready.
   */
  leader(): Leader | undefined;
  /** Returns whether this member was removed from the cluster while running. */
  hasLeft(): boolean;
  /** Returns the API URLs of the other members that responded to the last poll. */
  others(): readonly string[];
  /** Promotes learners to voting members. The k0s leader must call this periodically. */
  promote(): void;
  /** Stops the member. Call this only after all writers have stopped. */
  stop(): Promise<void>;
}

interface PeerState {
  readonly name: string;
  readonly term: number;
  readonly isLeader: boolean;
  readonly revision: number;
  readonly api: string;
  readonly members: Members;
}
type ReachablePeer = PeerState & { readonly url: string };

const POLL_INTERVAL_MS = 500;
/** Limits the wait for reachable followers that do not replicate, so that stopping the unit is not delayed for long. */
const REPLICATION_TIMEOUT_MS = 5000;
/** k0s gives each of its components this long to become healthy. */
const HEALTH_TIMEOUT_MS = 120_000;

/** Replaces etcd on a node with its own SQLite database, which is always its own leader. */
export const aloneCluster: Cluster = {
  isLeader: () => true,
  leader: () => ({}),
  hasLeft: () => false,
  others: () => [],
  promote: () => undefined,
  stop: () => Promise.resolve(),
};

export async function startCluster(options: {
  readonly dataDir: string;
  readonly config: ClusterConfig;
  readonly store: Store;
}): Promise<Cluster> {
  const { dataDir, config, store } = options;
  const name = memberName(config);
  const address = textAt(config, "spec", "storage", "etcd", "peerAddress");
  const listed = readMembers(dataDir);
  // A sole member must be this node, whatever address a restore has recorded for it.
  const ownUrl = (listed.length === 1 ? listed[0]?.url : undefined) ?? peerUrl(address);
  const ca = readPair(join(dataDir, "pki/etcd/ca"));
  if (ca === undefined) throw new Error("pki/etcd/ca is not there");
  const sans = [address, "127.0.0.1", "localhost"];
  const pair = await withSans(join(dataDir, "pki/etcd/peer"), ca, name, sans);
  const api = `https://${textAt(config, "spec", "api", "address")}:${numberAt(config, 6443, "spec", "api", "port")}`;
  if (listed.length === 0) writeMembers(dataDir, [{ name, url: ownUrl, isLearner: false }]);

  let term = 0;
  let isLeader = false;
  let leader: Leader | undefined;
  let isRunning = true;
  let isRemoved = false;
  let others: readonly string[] = [];
  const promotion = createPromotion(dataDir, ownUrl, pacedClock());
  const state = (): PeerState => ({
    name,
    term,
    isLeader,
    revision: store.revision(),
    api,
    members: readMembers(dataDir),
  });

  const listener = await listenTls({ port: 2380, host: address, pair, ca: ca.cert }, (call) => {
    if (call.client === undefined) return Promise.resolve({ status: 401 });
    if (call.path === "/members" && call.method === "POST") writeMembers(dataDir, JSON.parse(call.body) as Members);
    if (call.path === "/members" && call.method === "GET") {
      const json = readMembers(dataDir).map(({ url, ...member }) => Object.assign(member, { peerURLs: [url] }));
      return Promise.resolve({ status: 200, json });
    }
    const isDump = call.path === "/dump";
    return Promise.resolve({
      status: 200,
      json: isDump ? { objects: store.dump(), revision: store.revision() } : state(),
    });
  }).catch((error: unknown) => {
    log("error", `peers can't reach this member: ${String(error)}`, "etcd");
    return undefined;
  });

  /**
   * Returns the state of each other member that responds. Slow members are waited for, because an emulated VM can stall
   * for seconds.
   */
  async function queryPeers(members: Members): Promise<readonly ReachablePeer[]> {
    const states = await Promise.all(
      members
        .filter(({ url }) => url !== ownUrl)
        .map(({ url }) =>
          callApi(peerConfig(dataDir, url), "GET", "/state").then(
            (reply) => (reply.status === 200 ? { ...(reply.body as PeerState), url } : undefined),
            () => undefined,
          ),
        ),
    );
    return states.filter((peerState) => peerState !== undefined);
  }

  /** Returns whether `urls` include more than half of the voting members. */
  const isMajority = (members: Members, urls: readonly string[]): boolean => {
    const voters = members.filter(({ isLearner }) => !isLearner);
    return voters.filter(({ url }) => urls.includes(url)).length * 2 > voters.length;
  };

  /** Waits until a majority has this leader's objects, or no other member is reachable. */
  async function waitForReplication(): Promise<void> {
    const deadline = performance.now() + REPLICATION_TIMEOUT_MS;
    while (isLeader && performance.now() < deadline) {
      const members = readMembers(dataDir);
      const alive = await queryPeers(members);
      const copied = alive.filter((each) => each.revision >= store.revision());
      if (alive.length === 0 || isMajority(members, [ownUrl, ...copied.map(({ url }) => url)])) return;
      await Bun.sleep(POLL_INTERVAL_MS / 5);
    }
  }

  function leave(): void {
    log("error", "the member has been permanently removed from the cluster", "etcd");
    isRemoved = true;
    isRunning = isLeader = false;
    leader = undefined;
  }

  async function follow(leadingPeer: ReachablePeer, members: Members): Promise<void> {
    if (isLeader) log("warning", `stepping down for ${leadingPeer.name}`, "etcd");
    isLeader = false;
    term = leadingPeer.term;
    const own = leadingPeer.members.find(({ url }) => url === ownUrl);
    if (own === undefined) return leave();
    if (!Bun.deepEquals(leadingPeer.members, members)) writeMembers(dataDir, leadingPeer.members);
    if (leadingPeer.revision !== store.revision()) {
      const dump = await callApi(peerConfig(dataDir, leadingPeer.url), "GET", "/dump");
      const { objects, revision } = dump.body as {
        readonly objects: readonly KubeObject[];
        readonly revision: number;
      };
      store.load(objects, revision);
    }
    leader = own.isLearner ? undefined : { api: leadingPeer.api };
  }

  async function poll(): Promise<void> {
    const members = readMembers(dataDir);
    const own = members.find(({ url }) => url === ownUrl);
    if (own === undefined) return leave();
    const alive = await queryPeers(members);
    others = alive.map((each) => each.api);
    if (!isMajority(members, [ownUrl, ...alive.map(({ url }) => url)])) {
      if (leader !== undefined) log("error", "etcdserver: no leader", "etcd");
      isLeader = false;
      leader = undefined;
      return;
    }
    const leadingPeer = alive
      .filter((each) => each.isLeader)
      .toSorted((a, b) => b.term - a.term || (a.name < b.name ? -1 : 1))[0];
    if (
      leadingPeer !== undefined &&
      (!isLeader || leadingPeer.term > term || (leadingPeer.term === term && leadingPeer.name < name))
    )
      return await follow(leadingPeer, members);
    if (isLeader) return await promotion.name(members, alive);
    // There is no leader, so the member with the newest data is elected. Ties go to the first name.
    const voters = alive.filter(({ url }) => members.some((member) => member.url === url && !member.isLearner));
    const hasBetterCandidate = voters.some(
      (each) => each.revision > store.revision() || (each.revision === store.revision() && each.name < name),
    );
    if (hasBetterCandidate || own.isLearner) return;
    term = Math.max(term, ...alive.map((each) => each.term)) + 1;
    isLeader = true;
    leader = {};
    log("info", `${name} leads, term ${term}`, "etcd");
  }

  await poll();
  void (async () => {
    while (isRunning) {
      await Bun.sleep(POLL_INTERVAL_MS);
      if (isRunning) await poll().catch((error: unknown) => log("warning", String(error), "etcd"));
    }
  })();
  const nowMs = pacedClock();
  while (leader === undefined) {
    if (nowMs() > HEALTH_TIMEOUT_MS)
      throw new SimError("failed to start controller node components: Etcd health-check timed out");
    await Bun.sleep(POLL_INTERVAL_MS / 5);
  }
  return {
    isLeader: () => isLeader,
    leader: () => leader,
    hasLeft: () => isRemoved,
    others: () => others,
    promote: () => {
      if (isLeader) promotion.promote();
    },
    stop: async () => {
      isRunning = false;
      await waitForReplication();
      listener?.stop();
    },
  };
}
