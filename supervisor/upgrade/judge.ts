/** The two gates of a trial: a release stays when the node is no worse off with it than it was before. */
import type { NodePod } from "../../k0s/membership/pods.ts";
import { findStoppedPods, type RecordedPod } from "./workload.ts";

/** What the node has before k0s starts. */
export interface Ground {
  readonly hasDaemon: boolean;
  readonly hostname: string;
  /** Cards, bonds, VLANs and overlays that have an address. Which one may change at a boot: DHCP decides. */
  readonly links: readonly string[];
  /** Those of its addresses that k0s was set up with. */
  readonly addresses: readonly string[];
  readonly hasDefaultRoute: boolean;
  readonly hasNameServer: boolean;
  readonly mounts: readonly string[];
  /** The kernel arguments that a person gave. */
  readonly arguments: readonly string[];
  /** What the initramfs could not do. */
  readonly problems: readonly string[];
}

interface KubernetesHealth {
  /** Why k0s does not answer; absent when it does. */
  readonly silence?: string;
  /** Why the Node is not ready; absent when it is, or where there is no kubelet. */
  readonly notReady?: string;
  /** The kubelet reports in this boot, even if the Node is not ready. */
  readonly isKubeletReporting?: true;
}

/** Kubernetes on this node as it is now. */
export interface ClusterSnapshot extends KubernetesHealth {
  /** Absent if they could not be listed. */
  readonly pods?: readonly NodePod[];
}

/** Kubernetes on this node before the reboot, as the trial's record stores it. */
export interface Cluster extends KubernetesHealth {
  /**
   * Describes the pods with a waiting container; absent if pods could not be listed. The gate of an older release needs this
   * in a rollback, and an older release records nothing else about pods.
   */
  readonly waitingPods?: readonly string[];
  readonly pods?: readonly RecordedPod[];
}

export interface Outlook {
  readonly ground: Ground;
  readonly cluster: Cluster;
}

const gone = (before: readonly string[], now: readonly string[]): readonly string[] =>
  before.filter((each) => !now.includes(each));

/** Gate A: what is not as it was, in words. */
export const groundLacks = (before: Ground, now: Ground): readonly string[] => [
  ...(before.hasDaemon && !now.hasDaemon ? ["the API does not answer"] : []),
  ...(before.hostname === now.hostname ? [] : [`the node is called ${now.hostname}, not ${before.hostname}`]),
  ...gone(before.links, now.links).map((link) => `${link} is not up with an address`),
  ...gone(before.addresses, now.addresses).map((address) => `the address ${address} is missing`),
  ...(before.hasDefaultRoute && !now.hasDefaultRoute ? ["there is no default route"] : []),
  ...(before.hasNameServer && !now.hasNameServer ? ["there is no name server"] : []),
  ...gone(before.mounts, now.mounts).map((point) => `${point} is not mounted`),
  ...gone(before.arguments, now.arguments).map((argument) => `the kernel was not given ${argument}`),
  ...gone(now.problems, before.problems),
];

const PODS_SHOWN = 3;

/** Gate B: describes what worked before the reboot and does not work in this boot. */
export function clusterLacks(before: Cluster, now: ClusterSnapshot, bootedAtMs: number): readonly string[] {
  if (before.silence !== undefined) return [];
  if (now.silence !== undefined) return [`k0s does not answer: ${now.silence}`];
  const hasLostKubelet = before.isKubeletReporting === true && now.isKubeletReporting !== true;
  if (now.notReady !== undefined && (before.notReady === undefined || hasLostKubelet)) {
    return [`the Node is not ready: ${now.notReady}`];
  }
  if (before.waitingPods === undefined) return [];
  if (now.pods === undefined) return ["the pods of this node can't be listed"];
  const stopped = findStoppedPods(before.pods ?? [], now.pods, bootedAtMs);
  if (stopped.length === 0) return [];
  const count = stopped.length === 1 ? "1 pod that ran before does" : `${stopped.length} pods that ran before do`;
  return [`${count} not run: ${stopped.slice(0, PODS_SHOWN).join(", ")}`];
}
