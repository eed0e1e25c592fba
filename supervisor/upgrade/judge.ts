/** The two gates of a trial: a release stays when the node is no worse off with it than it was before. */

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

export interface Cluster {
  /** Why k0s does not answer; absent when it does. */
  readonly silence?: string;
  /** Why the Node is not ready; absent when it is, or where there is no kubelet. */
  readonly notReady?: string;
  /** Pods of this node with a container that does not run, in words; absent where they could not be listed. */
  readonly waitingPods?: readonly string[];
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

/** Gate B. Pods are counted, not matched: their controllers give them new names. */
export function clusterLacks(before: Cluster, now: Cluster): readonly string[] {
  if (before.silence !== undefined) return [];
  if (now.silence !== undefined) return [`k0s does not answer: ${now.silence}`];
  if (before.notReady === undefined && now.notReady !== undefined) return [`the Node is not ready: ${now.notReady}`];
  if (before.waitingPods === undefined) return [];
  if (now.waitingPods === undefined) return ["the pods of this node can't be listed"];
  const [was, is] = [before.waitingPods.length, now.waitingPods.length];
  return is > was ? [`${is} pods do not run, before ${was}: ${now.waitingPods.slice(0, PODS_SHOWN).join(", ")}`] : [];
}
