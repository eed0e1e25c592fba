/**
 * Simulates as much of etcd as tests need: members reach each other on port 2380, one leads while there is a quorum,
 * and the others replicate its objects. For simplicity, a follower copies the whole store whenever it has changed. A
 * leader that stops cleanly waits until a majority has its objects, as etcd's writes do. A killed leader can lose the
 * last half second of writes.
 */
import { join } from "node:path";
import { callSimApi } from "../api-client.ts";
import { readCertKeyPair } from "../certificates.ts";
import type { SimClusterConfig } from "../config.ts";
import { numberAtPath, stringAtPath } from "../config-values.ts";
import { createScaledClock } from "../sim-clock.ts";
import { ensureCertificateWithSans } from "../pki.ts";
import type { SimKubeObject } from "../resources.ts";
import { writeSimLog, SimError } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";
import { startSimTlsServer } from "../tls-server.ts";
import { startSimEtcdGateway } from "./gateway.ts";
import { createLearnerPromoter } from "./learners.ts";
import {
  resolveEtcdMemberName,
  loadEtcdPeerCredentials,
  formatSimPeerUrl,
  readSimEtcdMembers,
  writeSimEtcdMembers,
  type SimEtcdMemberList,
} from "./members.ts";

export interface SimEtcdLeader {
  /** The URL of the leader's API, or undefined if this node is the leader. */
  readonly api?: string;
}

export interface SimEtcdCluster {
  isLeader(): boolean;
  /**
   * Returns the leader. It is undefined without a quorum and on a learner; then nothing can be written and the API is
   * not ready.
   */
  leader(): SimEtcdLeader | undefined;
  /** Returns whether this member was removed from the cluster while running. */
  hasLeft(): boolean;
  /** Returns the API URLs of the other members that responded to the last poll. */
  others(): readonly string[];
  /** Waits for a poll that starts after this call, so that a follower has the leader's earlier writes. */
  catchUp(): Promise<void>;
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
  readonly members: SimEtcdMemberList;
}
type ReachablePeer = PeerState & { readonly url: string };

const POLL_INTERVAL_MS = 500;
/** Limits the wait for reachable followers that do not replicate, so that stopping the unit is not delayed for long. */
const REPLICATION_TIMEOUT_MS = 5000;
/** k0s gives each of its components this long to become healthy. */
const HEALTH_TIMEOUT_MS = 120_000;

/** Replaces etcd on a node with its own SQLite database, which is always its own leader. */
export const singleNodeEtcdStub: SimEtcdCluster = {
  isLeader: () => true,
  leader: () => ({}),
  hasLeft: () => false,
  others: () => [],
  catchUp: () => Promise.resolve(),
  promote: () => undefined,
  stop: () => Promise.resolve(),
};

export async function startSimEtcd(options: {
  readonly dataDir: string;
  readonly config: SimClusterConfig;
  readonly store: SimObjectStore;
}): Promise<SimEtcdCluster> {
  const { dataDir, config, store } = options;
  const name = resolveEtcdMemberName(config);
  const address = stringAtPath(config, "spec", "storage", "etcd", "peerAddress");
  const listed = readSimEtcdMembers(dataDir);
  const listenUrl = formatSimPeerUrl(address);
  // After a move or a restore, the member list still has the old address of this member until Corium updates it.
  const listedUrl = (listed.length === 1 ? listed[0] : listed.find((member) => member.name === name))?.url;
  const findOwnUrl = (members: SimEtcdMemberList): string =>
    members.some(({ url }) => url === listenUrl) ? listenUrl : (listedUrl ?? listenUrl);
  /** Where the members that called this one listen, by their listed URLs. etcd replies over the caller's connection. */
  const callers = new Map<string, string>();
  const credentialsFor = (url: string) => loadEtcdPeerCredentials(dataDir, callers.get(url) ?? url);
  const ca = readCertKeyPair(join(dataDir, "pki/etcd/ca"));
  if (ca === undefined) throw new Error("pki/etcd/ca is not there");
  const sans = [address, "127.0.0.1", "localhost"];
  const pair = await ensureCertificateWithSans(join(dataDir, "pki/etcd/peer"), ca, name, sans);
  const api = `https://${stringAtPath(config, "spec", "api", "address")}:${numberAtPath(config, 6443, "spec", "api", "port")}`;
  if (listed.length === 0) writeSimEtcdMembers(dataDir, [{ name, url: listenUrl, isLearner: false }]);

  let term = 0;
  let isLeader = false;
  let leader: SimEtcdLeader | undefined;
  let isRunning = true;
  let isRemoved = false;
  let others: readonly string[] = [];
  const promotion = createLearnerPromoter(dataDir, listenUrl, createScaledClock());
  const state = (): PeerState => ({
    name,
    term,
    isLeader,
    revision: store.revision(),
    api,
    members: readSimEtcdMembers(dataDir),
  });

  const listener = await startSimTlsServer({ port: 2380, host: address, pair, ca: ca.cert }, (call) => {
    if (call.client === undefined) return Promise.resolve({ status: 401 });
    if (call.path === "/members" && call.method === "POST")
      writeSimEtcdMembers(dataDir, JSON.parse(call.body) as SimEtcdMemberList);
    if (call.path === "/members" && call.method === "GET") {
      const json = readSimEtcdMembers(dataDir).map(({ url, ...member }) => Object.assign(member, { peerURLs: [url] }));
      return Promise.resolve({ status: 200, json });
    }
    const [listedAs, listensAt] = [call.query.get("listedAs"), call.query.get("listensAt")];
    if (listedAs !== null && listensAt !== null) callers.set(listedAs, listensAt);
    const isDump = call.path === "/dump";
    return Promise.resolve({
      status: 200,
      json: isDump ? { objects: store.dump(), revision: store.revision() } : state(),
    });
  }).catch((error: unknown) => {
    writeSimLog("error", `peers can't reach this member: ${String(error)}`, "etcd");
    return undefined;
  });

  const hasQuorum = (): boolean => leader !== undefined;
  const gateway = await startSimEtcdGateway({ dataDir, ca, pair, findOwnUrl, hasQuorum }).catch((error: unknown) => {
    writeSimLog("error", `clients can't reach this member: ${String(error)}`, "etcd");
    return undefined;
  });

  /**
   * Returns the state of each other member that responds. Slow members are waited for, because an emulated VM can stall
   * for seconds.
   */
  async function queryPeers(members: SimEtcdMemberList): Promise<readonly ReachablePeer[]> {
    const ownUrl = findOwnUrl(members);
    const query = new URLSearchParams({ listedAs: ownUrl, listensAt: listenUrl });
    const states = await Promise.all(
      members
        .filter(({ url }) => url !== ownUrl)
        .map(({ url }) =>
          callSimApi(credentialsFor(url), "GET", `/state?${query.toString()}`).then(
            (reply) => (reply.status === 200 ? { ...(reply.body as PeerState), url } : undefined),
            () => undefined,
          ),
        ),
    );
    return states.filter((peerState) => peerState !== undefined);
  }

  /** Returns whether `urls` include more than half of the voting members. */
  const isMajority = (members: SimEtcdMemberList, urls: readonly string[]): boolean => {
    const voters = members.filter(({ isLearner }) => !isLearner);
    return voters.filter(({ url }) => urls.includes(url)).length * 2 > voters.length;
  };

  /** Waits until a majority has this leader's objects, or no other member is reachable. */
  async function waitForReplication(): Promise<void> {
    const deadline = performance.now() + REPLICATION_TIMEOUT_MS;
    while (isLeader && performance.now() < deadline) {
      const members = readSimEtcdMembers(dataDir);
      const alive = await queryPeers(members);
      const copied = alive.filter((each) => each.revision >= store.revision());
      if (alive.length === 0 || isMajority(members, [findOwnUrl(members), ...copied.map(({ url }) => url)])) return;
      await Bun.sleep(POLL_INTERVAL_MS / 5);
    }
  }

  function leave(): void {
    writeSimLog("error", "the member has been permanently removed from the cluster", "etcd");
    isRemoved = true;
    isRunning = isLeader = false;
    leader = undefined;
  }

  async function follow(leadingPeer: ReachablePeer, members: SimEtcdMemberList): Promise<void> {
    if (isLeader) writeSimLog("warning", `stepping down for ${leadingPeer.name}`, "etcd");
    isLeader = false;
    term = leadingPeer.term;
    const own = leadingPeer.members.find(({ url }) => url === findOwnUrl(leadingPeer.members));
    if (own === undefined) return leave();
    if (!Bun.deepEquals(leadingPeer.members, members)) writeSimEtcdMembers(dataDir, leadingPeer.members);
    if (leadingPeer.revision !== store.revision()) {
      const dump = await callSimApi(credentialsFor(leadingPeer.url), "GET", "/dump");
      const { objects, revision } = dump.body as {
        readonly objects: readonly SimKubeObject[];
        readonly revision: number;
      };
      store.load(objects, revision);
    }
    leader = own.isLearner ? undefined : { api: leadingPeer.api };
  }

  async function poll(): Promise<void> {
    const members = readSimEtcdMembers(dataDir);
    const ownUrl = findOwnUrl(members);
    const own = members.find(({ url }) => url === ownUrl);
    if (own === undefined) return leave();
    const alive = await queryPeers(members);
    others = alive.map((each) => each.api);
    if (!isMajority(members, [ownUrl, ...alive.map(({ url }) => url)])) {
      if (leader !== undefined) writeSimLog("error", "etcdserver: no leader", "etcd");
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
    writeSimLog("info", `${name} leads, term ${term}`, "etcd");
  }

  await poll();
  let nextPoll = Promise.withResolvers<void>();
  void (async () => {
    while (isRunning) {
      await Bun.sleep(POLL_INTERVAL_MS);
      const current = nextPoll;
      nextPoll = Promise.withResolvers();
      if (isRunning) await poll().catch((error: unknown) => writeSimLog("warning", String(error), "etcd"));
      current.resolve();
    }
    nextPoll.resolve();
  })();
  const nowMs = createScaledClock();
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
    catchUp: () => (isLeader ? Promise.resolve() : nextPoll.promise),
    promote: () => {
      if (isLeader) promotion.promote();
    },
    stop: async () => {
      isRunning = false;
      await waitForReplication();
      listener?.stop();
      gateway?.stop();
    },
  };
}
