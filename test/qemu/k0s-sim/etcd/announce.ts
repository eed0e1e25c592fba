/**
 * Creates the EtcdMember object that each controller writes once at startup and never updates
 * (etcd_member_reconciler.go).
 */
import { createHash } from "node:crypto";
import { callSimApi, type SimKubeConfig } from "../api-client.ts";
import type { SimEtcdCluster } from "./cluster.ts";
import { buildResourcePath, type SimKubeObject, type KubeResourceType } from "../resources.ts";
import { writeSimLog } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";

const MEMBERS: KubeResourceType = {
  group: "etcd.k0sproject.io",
  version: "v1beta1",
  kind: "EtcdMember",
  plural: "etcdmembers",
  isNamespaced: false,
};

const secondsNow = (): string => new Date().toISOString().replace(/\.\d+/, "");

export function publishEtcdMemberObject(options: {
  readonly name: string;
  readonly peerAddress: string;
  readonly store: SimObjectStore;
  readonly cluster: SimEtcdCluster;
  readonly admin: SimKubeConfig;
}): { readonly stop: () => void } {
  const { name, peerAddress, store, cluster, admin } = options;
  const object: SimKubeObject = {
    apiVersion: "etcd.k0sproject.io/v1beta1",
    kind: "EtcdMember",
    metadata: { name, labels: { "k0s.k0sproject.io/controller-lease": `k0s-ctrl-${name}` } },
    spec: {},
    status: {
      conditions: [{ type: "Joined", status: "True", message: "Member joined", lastTransitionTime: secondsNow() }],
      memberID: createHash("sha256").update(peerAddress).digest("hex").slice(0, 16),
      peerAddress,
    },
  };
  const announce = async (): Promise<void> => {
    const leader = cluster.leader();
    if (leader === undefined) return;
    if (leader.api === undefined) store.put(object);
    else if (!(await putOnLeader({ ...admin, server: leader.api }))) return;
    clearInterval(timer);
  };
  const putOnLeader = async (config: SimKubeConfig): Promise<boolean> =>
    (await callSimApi(config, "PUT", buildResourcePath(MEMBERS, undefined, name), object)).status === 200;
  let announcing: Promise<unknown> | undefined;
  const timer = setInterval(() => {
    announcing ??= announce()
      .catch((error: unknown) => writeSimLog("warning", String(error), "etcdMemberReconciler"))
      .finally(() => (announcing = undefined));
  }, 1000);
  return {
    stop: () => {
      clearInterval(timer);
    },
  };
}
