/**
 * Defines what the two health gates of a trial boot compare. A release is kept if the node is no less healthy with it
 * than it was before.
 */
import type { NodePod } from "../../k0s/membership/pods.ts";
import { findPodRegressions, type PodExpectation } from "./workload.ts";

/** The node's health before k0s starts: its API, network, mounts and kernel arguments. */
export interface HostHealthBeforeK0s {
  readonly hasDaemon: boolean;
  readonly hostname: string;
  /**
   * The network interfaces, bonds, VLANs and overlays that have an address. The address itself may change at a reboot
   * because of DHCP.
   */
  readonly links: readonly string[];
  /** The interfaces to the site's network that exist, with or without an address. */
  readonly uplinks: readonly string[];
  /** The node's current addresses that k0s was configured with. */
  readonly addresses: readonly string[];
  readonly hasDefaultRoute: boolean;
  readonly hasNameServer: boolean;
  readonly mounts: readonly string[];
  /** The kernel arguments that set the node's name, network, time and consoles. */
  readonly arguments: readonly string[];
  /** The problems that the initramfs reported. */
  readonly problems: readonly string[];
}

interface KubernetesHealth {
  /** The reason k0s is not responding. Absent if it responds. */
  readonly silence?: string;
  /** The reason the Node is not ready. Absent if it is ready or the node has no kubelet. */
  readonly notReady?: string;
  /** True if the kubelet has reported during this boot, even if the Node is not ready. */
  readonly isKubeletReporting?: true;
}

/** The current health of Kubernetes on this node. */
export interface NodeKubernetesSnapshot extends KubernetesHealth {
  /** The node's pods. Absent if they could not be listed. */
  readonly pods?: readonly NodePod[];
}

/** The health of Kubernetes on this node before the reboot, as stored in the trial record. */
export interface RecordedKubernetesHealth extends KubernetesHealth {
  /**
   * Describes the pods that have a waiting container. Absent if the pods could not be listed. Keep writing this field:
   * when a node rolls back to 0.2.2, that release skips its check of the pods if the field is missing.
   */
  readonly waitingPods?: readonly string[];
  readonly pods?: readonly PodExpectation[];
}

export interface PreUpgradeHealth {
  readonly ground: HostHealthBeforeK0s;
  readonly cluster: RecordedKubernetesHealth;
}

const findMissing = (before: readonly string[], now: readonly string[]): readonly string[] =>
  before.filter((each) => !now.includes(each));

function findNetworkRegressions(before: HostHealthBeforeK0s, now: HostHealthBeforeK0s): readonly string[] {
  return [
    ...findMissing(before.links, now.links).map((link) => `interface ${link} is down or has no address`),
    ...findMissing(before.addresses, now.addresses).map((address) => `the address ${address} is missing`),
    ...(before.hasDefaultRoute && !now.hasDefaultRoute ? ["there is no default route"] : []),
    ...(before.hasNameServer && !now.hasNameServer ? ["there is no DNS server"] : []),
  ];
}

/** Returns the regressions that an outage at the site would explain. No outage removes an interface or stops a tunnel. */
export const findOutageRegressions = (before: HostHealthBeforeK0s, now: HostHealthBeforeK0s): readonly string[] =>
  findNetworkRegressions({ ...before, links: before.links.filter((link) => now.uplinks.includes(link)) }, now);

/**
 * Gate A: returns a message for each part of the API, network or mounts that worked before the reboot and does not now.
 */
export const findPreStartRegressions = (before: HostHealthBeforeK0s, now: HostHealthBeforeK0s): readonly string[] => [
  ...(before.hasDaemon && !now.hasDaemon ? ["the API is not responding"] : []),
  ...(before.hostname === now.hostname ? [] : [`the hostname changed from ${before.hostname} to ${now.hostname}`]),
  ...findNetworkRegressions(before, now),
  ...findMissing(before.mounts, now.mounts).map((mountPoint) => `${mountPoint} is not mounted`),
  ...findMissing(before.arguments, now.arguments).map((argument) => `the kernel argument ${argument} is missing`),
  ...findMissing(now.problems, before.problems),
];

const PODS_SHOWN = 3;

/** Gate B: describes what worked before the reboot and does not work in this boot. */
export function findKubernetesRegressions(
  before: RecordedKubernetesHealth,
  now: NodeKubernetesSnapshot,
  bootedAtMs: number,
): readonly string[] {
  if (before.silence !== undefined) return [];
  if (now.silence !== undefined) return [`k0s is not responding: ${now.silence}`];
  const hasLostKubelet = before.isKubeletReporting === true && now.isKubeletReporting !== true;
  if (now.notReady !== undefined && (before.notReady === undefined || hasLostKubelet)) {
    return [`the Node is not ready: ${now.notReady}`];
  }
  if (before.waitingPods === undefined) return [];
  if (now.pods === undefined) return ["failed to list this node's pods"];
  const stopped = findPodRegressions(before.pods ?? [], now.pods, bootedAtMs);
  if (stopped.length === 0) return [];
  const count = stopped.length === 1 ? "1 previously running pod is" : `${stopped.length} previously running pods are`;
  return [`${count} not running: ${stopped.slice(0, PODS_SHOWN).join(", ")}`];
}
