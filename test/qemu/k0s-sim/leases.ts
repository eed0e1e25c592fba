/**
 * Simulates the leases in kube-node-lease with which k0s counts its controllers (`k0s-ctrl-NAME`) and elects a leader
 * (`k0s-endpoint-reconciler`). Both are held under an ID of the current process. The leader applies add-ons and
 * manifests. A killed leader's lease lasts another minute, during which nothing is applied.
 */
import { randomBytes } from "node:crypto";
import { callSimApi, type SimKubeConfig } from "./api-client.ts";
import type { SimEtcdCluster } from "./etcd/cluster.ts";
import { stringAtPath } from "./config-values.ts";
import { createScaledClock, startSimPollLoop } from "./sim-clock.ts";
import { findResourceTypeByName, buildResourcePath, type SimKubeObject } from "./resources.ts";
import { writeSimLog } from "./simulator.ts";
import type { SimObjectStore } from "./store.ts";

const NAMESPACE = "kube-node-lease";
const LEADER_LEASE = "k0s-endpoint-reconciler";
const DURATION_SECONDS = 60;
/** Renewals are infrequent because every follower has to copy each write. */
const RENEW_MS = 20_000;
const POLL_INTERVAL_MS = 1000;

const leaseObject = (name: string, holderIdentity: string): SimKubeObject => ({
  apiVersion: "coordination.k8s.io/v1",
  kind: "Lease",
  metadata: { name, namespace: NAMESPACE },
  spec: {
    holderIdentity,
    leaseDurationSeconds: DURATION_SECONDS,
    renewTime: new Date().toISOString().replace("Z", "000Z"),
  },
});

export interface SimLeaderElection {
  readonly run: string;
  /** Checks the leader lease, and acquires or renews it if possible. Returns whether this process is the leader. */
  look(): boolean;
  /** Releases the lease before exit, so that the next leader does not have to wait. */
  release(): void;
}

/** Creates the election. Only the etcd leader is a candidate, because only it can write to its local store. */
export function createSimLeaderElection(options: {
  readonly store: SimObjectStore;
  readonly isLeader: () => boolean;
  readonly nowMs: () => number;
}): SimLeaderElection {
  const { store, isLeader, nowMs } = options;
  const run = randomBytes(32).toString("hex");
  /** The last seen state of another holder's lease, timed by the local clock. */
  let seen = { text: "", sinceMs: 0 };
  let renewedMs = 0;
  const read = (): SimKubeObject | undefined => {
    const leases = findResourceTypeByName(store.resources(), "leases");
    return leases === undefined ? undefined : store.get(leases, NAMESPACE, LEADER_LEASE);
  };
  const take = (): boolean => {
    store.put(leaseObject(LEADER_LEASE, run));
    renewedMs = nowMs();
    return true;
  };
  return {
    run,
    look: () => {
      if (!isLeader()) return false;
      const lease = read();
      const holder = stringAtPath(lease, "spec", "holderIdentity");
      if (holder === run) return nowMs() - renewedMs < RENEW_MS || take();
      if (holder === "") return take();
      const text = `${holder} ${lease?.metadata.resourceVersion}`;
      if (text !== seen.text) seen = { text, sinceMs: nowMs() };
      return nowMs() - seen.sinceMs >= DURATION_SECONDS * 1000 && take();
    },
    release: () => {
      if (isLeader() && stringAtPath(read(), "spec", "holderIdentity") === run)
        store.put(leaseObject(LEADER_LEASE, ""));
    },
  };
}

export interface SimControllerLeases {
  /** Returns whether this process is the leader, which applies add-ons and manifests. */
  leads(): boolean;
  stop(): void;
}

export function startSimControllerLeases(options: {
  readonly name: string;
  readonly store: SimObjectStore;
  readonly cluster: SimEtcdCluster;
  /** The credentials for writing through the etcd leader's API. */
  readonly admin: SimKubeConfig;
}): SimControllerLeases {
  const { name, store, cluster, admin } = options;
  const nowMs = createScaledClock();
  const election = createSimLeaderElection({ store, isLeader: () => cluster.isLeader(), nowMs });
  const lease = `k0s-ctrl-${name}`;
  let renewedMs = Number.NEGATIVE_INFINITY;
  let isLeading = false;
  let writing: Promise<unknown> | undefined;

  /** Writes the lease to the local store, or through the API of the etcd leader if that is another controller. */
  async function write(object: SimKubeObject): Promise<void> {
    const leader = cluster.leader();
    const resource = findResourceTypeByName(store.resources(), "leases");
    if (resource === undefined || leader === undefined) return;
    if (leader.api === undefined) store.put(object);
    else {
      const path = buildResourcePath(resource, NAMESPACE, object.metadata.name);
      const { status } = await callSimApi({ ...admin, server: leader.api }, "PUT", path, object);
      if (status !== 200) return;
    }
    renewedMs = nowMs();
  }

  const logWarning = (error: unknown): void => writeSimLog("warning", String(error), "leaderelection");
  /** Also checks the holder, because an older state of the cluster may have overwritten this process's lease. */
  const isLeaseCurrent = (): boolean => {
    const leases = findResourceTypeByName(store.resources(), "leases");
    const found = leases === undefined ? undefined : store.get(leases, NAMESPACE, lease);
    return stringAtPath(found, "spec", "holderIdentity") === election.run && nowMs() - renewedMs < RENEW_MS;
  };
  const repeated = startSimPollLoop(
    POLL_INTERVAL_MS,
    () => {
      if (!isLeaseCurrent())
        writing ??= write(leaseObject(lease, election.run))
          .catch(logWarning)
          .finally(() => (writing = undefined));
      isLeading = election.look();
    },
    logWarning,
  );
  return {
    leads: () => isLeading && cluster.isLeader(),
    stop: () => {
      repeated.stop();
      election.release();
    },
  };
}
