/**
 * etcd's part as far as tests need it: members that see each other on 2380, one leader while a majority is there, the
 * leader's objects copied to the others. Kept simple on purpose: a follower copies the whole store when it changed. A
 * leader that is told to stop waits until a majority has its objects, as etcd's writes do; one that is killed may take
 * the last half second along.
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
  /** Where the leader's API is; undefined: it is this node. */
  readonly api?: string;
}

export interface Cluster {
  isLeader(): boolean;
  /** Undefined without a majority, and for who has no vote: then nothing can be written, and the API is not ready. */
  leader(): Leader | undefined;
  /** Whether it was taken out of the cluster while it ran. */
  hasLeft(): boolean;
  /** Where the API of each other member is that answered last. */
  others(): readonly string[];
  /** To be called by who leads k0s, again and again: makes full members of those that have begun to join. */
  promote(): void;
  /** Once nothing writes any more. */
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
type Answering = PeerState & { readonly url: string };

const LOOK_MS = 500;
/** For others that are there and don't copy: a unit's stop is not held back for long. */
const COPIED_WITHIN_MS = 5000;
/** k0s gives each of its parts so long to become healthy. */
const HEALTHY_WITHIN_MS = 120_000;

/** One node with its own database: always its own leader. */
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
  // The only member is this one, whatever address a restore has written down for it.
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
  let isWanted = true;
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

  /** What those of the other members say that answer. A slow one is waited for: an emulated machine stands for seconds. */
  async function ask(members: Members): Promise<readonly Answering[]> {
    const answers = await Promise.all(
      members
        .filter(({ url }) => url !== ownUrl)
        .map(({ url }) =>
          callApi(peerConfig(dataDir, url), "GET", "/state").then(
            (reply) => (reply.status === 200 ? { ...(reply.body as PeerState), url } : undefined),
            () => undefined,
          ),
        ),
    );
    return answers.filter((answer) => answer !== undefined);
  }

  /** Whether more than half of those that have a vote are among them. */
  const isMajority = (members: Members, urls: readonly string[]): boolean => {
    const voters = members.filter(({ isLearner }) => !isLearner);
    return voters.filter(({ url }) => urls.includes(url)).length * 2 > voters.length;
  };

  /** Until a majority has the objects of this leader, or there is none to give them to. */
  async function handOver(): Promise<void> {
    const deadline = performance.now() + COPIED_WITHIN_MS;
    while (isLeader && performance.now() < deadline) {
      const members = readMembers(dataDir);
      const alive = await ask(members);
      const copied = alive.filter((each) => each.revision >= store.revision());
      if (alive.length === 0 || isMajority(members, [ownUrl, ...copied.map(({ url }) => url)])) return;
      await Bun.sleep(LOOK_MS / 5);
    }
  }

  function leave(): void {
    log("error", "the member has been permanently removed from the cluster", "etcd");
    isRemoved = true;
    isWanted = isLeader = false;
    leader = undefined;
  }

  async function follow(claiming: Answering, members: Members): Promise<void> {
    if (isLeader) log("warning", `stepping down for ${claiming.name}`, "etcd");
    isLeader = false;
    term = claiming.term;
    const own = claiming.members.find(({ url }) => url === ownUrl);
    if (own === undefined) return leave();
    if (!Bun.deepEquals(claiming.members, members)) writeMembers(dataDir, claiming.members);
    if (claiming.revision !== store.revision()) {
      const dump = await callApi(peerConfig(dataDir, claiming.url), "GET", "/dump");
      const { objects, revision } = dump.body as {
        readonly objects: readonly KubeObject[];
        readonly revision: number;
      };
      store.load(objects, revision);
    }
    leader = own.isLearner ? undefined : { api: claiming.api };
  }

  async function look(): Promise<void> {
    const members = readMembers(dataDir);
    const own = members.find(({ url }) => url === ownUrl);
    if (own === undefined) return leave();
    const alive = await ask(members);
    others = alive.map((each) => each.api);
    if (!isMajority(members, [ownUrl, ...alive.map(({ url }) => url)])) {
      if (leader !== undefined) log("error", "etcdserver: no leader", "etcd");
      isLeader = false;
      leader = undefined;
      return;
    }
    const claiming = alive
      .filter((each) => each.isLeader)
      .toSorted((a, b) => b.term - a.term || (a.name < b.name ? -1 : 1))[0];
    if (
      claiming !== undefined &&
      (!isLeader || claiming.term > term || (claiming.term === term && claiming.name < name))
    )
      return await follow(claiming, members);
    if (isLeader) return await promotion.name(members, alive);
    // Nobody leads: who has the newest data does; on a tie the first by name.
    const voters = alive.filter(({ url }) => members.some((member) => member.url === url && !member.isLearner));
    const better = voters.some(
      (each) => each.revision > store.revision() || (each.revision === store.revision() && each.name < name),
    );
    if (better || own.isLearner) return;
    term = Math.max(term, ...alive.map((each) => each.term)) + 1;
    isLeader = true;
    leader = {};
    log("info", `${name} leads, term ${term}`, "etcd");
  }

  await look();
  void (async () => {
    while (isWanted) {
      await Bun.sleep(LOOK_MS);
      if (isWanted) await look().catch((error: unknown) => log("warning", String(error), "etcd"));
    }
  })();
  const nowMs = pacedClock();
  while (leader === undefined) {
    if (nowMs() > HEALTHY_WITHIN_MS)
      throw new SimError("failed to start controller node components: Etcd health-check timed out");
    await Bun.sleep(LOOK_MS / 5);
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
      isWanted = false;
      await handOver();
      listener?.stop();
    },
  };
}
