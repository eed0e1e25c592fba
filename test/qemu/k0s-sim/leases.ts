/**
 * The leases by which k0s counts its controllers and names their leader, in kube-node-lease: `k0s-ctrl-NAME` of each,
 * `k0s-endpoint-reconciler` of who leads; both held by the id of this run. Who leads applies add-ons and manifests. The
 * lease of one that was killed goes on for a minute, and until then nobody does.
 */
import { randomBytes } from "node:crypto";
import { callApi, type KubeConfig } from "./api-client.ts";
import type { Cluster } from "./etcd/cluster.ts";
import { textAt } from "./config-values.ts";
import { pacedClock, repeat } from "./pace.ts";
import { findResource, pathOf, type KubeObject } from "./resources.ts";
import { log } from "./stand-in.ts";
import type { Store } from "./store.ts";

const NAMESPACE = "kube-node-lease";
const LEADER = "k0s-endpoint-reconciler";
const DURATION_SECONDS = 60;
/** Seldom: each renewal is a write that every follower copies. */
const RENEW_MS = 20_000;
const LOOK_MS = 1000;

const leaseObject = (name: string, holderIdentity: string): KubeObject => ({
  apiVersion: "coordination.k8s.io/v1",
  kind: "Lease",
  metadata: { name, namespace: NAMESPACE },
  spec: {
    holderIdentity,
    leaseDurationSeconds: DURATION_SECONDS,
    renewTime: new Date().toISOString().replace("Z", "000Z"),
  },
});

export interface Election {
  readonly run: string;
  /** Looks at the leader's lease, and takes, renews or gives it back; gives whether this run leads. */
  look(): boolean;
  /** Before it ends: the next one need not wait. */
  release(): void;
}

/** Only a member that leads etcd stands for it: it alone writes here. */
export function createElection(options: {
  readonly store: Store;
  readonly isLeader: () => boolean;
  readonly nowMs: () => number;
}): Election {
  const { store, isLeader, nowMs } = options;
  const run = randomBytes(32).toString("hex");
  /** Another's, by this machine's own clock. */
  let seen = { text: "", sinceMs: 0 };
  let renewedMs = 0;
  const read = (): KubeObject | undefined => {
    const leases = findResource(store.resources(), "leases");
    return leases === undefined ? undefined : store.get(leases, NAMESPACE, LEADER);
  };
  const take = (): boolean => {
    store.put(leaseObject(LEADER, run));
    renewedMs = nowMs();
    return true;
  };
  return {
    run,
    look: () => {
      if (!isLeader()) return false;
      const lease = read();
      const holder = textAt(lease, "spec", "holderIdentity");
      if (holder === run) return nowMs() - renewedMs < RENEW_MS || take();
      if (holder === "") return take();
      const text = `${holder} ${lease?.metadata.resourceVersion}`;
      if (text !== seen.text) seen = { text, sinceMs: nowMs() };
      return nowMs() - seen.sinceMs >= DURATION_SECONDS * 1000 && take();
    },
    release: () => {
      if (isLeader() && textAt(read(), "spec", "holderIdentity") === run) store.put(leaseObject(LEADER, ""));
    },
  };
}

export interface Leases {
  /** Whether this run applies add-ons and manifests. */
  leads(): boolean;
  stop(): void;
}

export function startLeases(options: {
  readonly name: string;
  readonly store: Store;
  readonly cluster: Cluster;
  /** To write where the leader is. */
  readonly admin: KubeConfig;
}): Leases {
  const { name, store, cluster, admin } = options;
  const nowMs = pacedClock();
  const election = createElection({ store, isLeader: () => cluster.isLeader(), nowMs });
  const lease = `k0s-ctrl-${name}`;
  let renewedMs = Number.NEGATIVE_INFINITY;
  let isLeading = false;
  let writing: Promise<unknown> | undefined;

  /** The first one leads to the others: where another controller is etcd's leader it is written there. */
  async function write(object: KubeObject): Promise<void> {
    const leader = cluster.leader();
    const resource = findResource(store.resources(), "leases");
    if (resource === undefined || leader === undefined) return;
    if (leader.api === undefined) store.put(object);
    else {
      const path = pathOf(resource, NAMESPACE, object.metadata.name);
      const { status } = await callApi({ ...admin, server: leader.api }, "PUT", path, object);
      if (status !== 200) return;
    }
    renewedMs = nowMs();
  }

  const told = (error: unknown): void => log("warning", String(error), "leaderelection");
  /** This run's own may have been written over with an older state of the cluster. */
  const isKept = (): boolean => {
    const leases = findResource(store.resources(), "leases");
    const found = leases === undefined ? undefined : store.get(leases, NAMESPACE, lease);
    return textAt(found, "spec", "holderIdentity") === election.run && nowMs() - renewedMs < RENEW_MS;
  };
  const repeated = repeat(
    LOOK_MS,
    () => {
      if (!isKept())
        writing ??= write(leaseObject(lease, election.run))
          .catch(told)
          .finally(() => (writing = undefined));
      isLeading = election.look();
    },
    told,
  );
  return {
    leads: () => isLeading && cluster.isLeader(),
    stop: () => {
      repeated.stop();
      election.release();
    },
  };
}
