/** Validates the syntax of names, following the rules of the program that consumes each one. */

/** Checks for a lower-case RFC 1123 label of at most 63 characters. */
export const isDnsLabel = (text: string): boolean => text.length <= 63 && /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(text);

/** Checks a Helm release name of at most 53 characters, like ValidateReleaseName in helm.sh/helm pkg/chartutil. */
export const isHelmReleaseName = (text: string): boolean =>
  text.length <= 53 && /^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/.test(text);

/**
 * Checks a DNS name without wildcard or trailing dot. An all-digit last label is refused, because it would be read as
 * an IP address.
 */
export function isDnsName(text: string): boolean {
  if (text.length > 253) return false;
  const labels = text.split(".");
  return (
    labels.every((label) => label.length <= 63 && /^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?$/.test(label)) &&
    !/^[0-9]+$/.test(labels.at(-1) ?? "")
  );
}

/** Checks the name of a disk, RAID array or encrypted volume. */
export const isStorageName = (text: string): boolean => text.length <= 32 && /^[A-Za-z0-9][A-Za-z0-9_-]*$/.test(text);

/**
 * Checks the name of a network interface that Corium creates. systemd.netdev(5) allows more characters, but these are
 * also safe in file and unit names. `lo` already exists, and the kernel reserves `all` and `default`
 * (Documentation/networking/ip-sysctl).
 */
export const isSafeInterfaceName = (text: string): boolean =>
  /^[a-z0-9][a-z0-9-]{0,14}$/.test(text) && !["lo", "all", "default"].includes(text);

/**
 * Checks a network interface name as the kernel or udev would assign it, such as `eno1`, `bond0.7` or `enp3s0f1np1`.
 */
export const isLinkName = (text: string): boolean => /^[A-Za-z0-9][A-Za-z0-9._:@-]{0,14}$/.test(text);

/**
 * Checks a MAC address as it is printed by Linux (`52:54:00:ab:cd:ef`), Windows (`52-54-00-AB-CD-EF`), a switch
 * (`5254.00ab.cdef`, `525400-abcdef`) or on a label (`525400ABCDEF`).
 */
export const isMacAddress = (text: string): boolean =>
  /^(?:[\da-f]{2}([:-])(?:[\da-f]{2}\1){4}[\da-f]{2}|[\da-f]{4}([.-])[\da-f]{4}\2[\da-f]{4}|[\da-f]{6}-?[\da-f]{6})$/i.test(
    text,
  );

/** Excludes the all-zero address, and multicast addresses, whose first byte is odd. */
export const isUnicastMacAddress = (text: string): boolean =>
  isMacAddress(text) && /^.[02468ace]/i.test(text) && /[1-9a-f]/i.test(text);

/**
 * Rewrites a MAC address in lower case with colons, the only spelling that k0s matches. An interface name is returned
 * unchanged.
 */
export const normalizeInterfaceMatch = (match: string): string =>
  isMacAddress(match) ? (match.toLowerCase().match(/[\da-f]{2}/g) ?? []).join(":") : match;

/** Checks a Kubernetes `[prefix/]name` key, like IsQualifiedName in apimachinery. */
export function isKubernetesQualifiedName(text: string): boolean {
  const parts = text.split("/");
  const name = parts.at(-1) ?? "";
  if (parts.length > 2 || name.length > 63 || !/^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$/.test(name)) return false;
  return parts.length === 1 || isSubdomain(parts[0] ?? "");
}

const isSubdomain = (text: string): boolean =>
  text.length <= 253 && /^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/.test(text);

/** Checks the value of a Kubernetes label or taint, which may be empty. */
export const isKubernetesLabelValue = (text: string): boolean =>
  text.length <= 63 && /^([A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?)?$/.test(text);

const KUBELET_LABELS = new Set([
  "kubernetes.io/hostname",
  "kubernetes.io/os",
  "kubernetes.io/arch",
  "kubernetes.io/instance-type",
  "topology.kubernetes.io/zone",
  "topology.kubernetes.io/region",
  "failure-domain.beta.kubernetes.io/zone",
  "failure-domain.beta.kubernetes.io/region",
  "beta.kubernetes.io/instance-type",
  "beta.kubernetes.io/os",
  "beta.kubernetes.io/arch",
  "node.kubernetes.io/instance-type",
]);

/**
 * Returns true if the kubelet refuses to start with this key in `--node-labels`. The kubernetes.io and k8s.io domains
 * are reserved, except for the kubelet's own labels (k8s.io/kubelet pkg/apis/well_known_labels.go).
 */
export function isForbiddenNodeLabel(key: string): boolean {
  const slash = key.indexOf("/");
  if (slash < 0) return false;
  const domain = key.slice(0, slash);
  const isIn = (suffix: string): boolean => domain === suffix || domain.endsWith(`.${suffix}`);
  if (!isIn("kubernetes.io") && !isIn("k8s.io")) return false;
  return !KUBELET_LABELS.has(key) && !isIn("kubelet.kubernetes.io") && !isIn("node.kubernetes.io");
}

/**
 * Manifest stack names that users cannot take, because k0s's manifest deployer skips them or k0s writes them itself.
 */
export const RESERVED_K0S_STACK_NAMES: readonly string[] = [
  "helm",
  "api-config",
  "autopilot",
  "etcd-member",
  "bootstraprbac",
  "windows",
  "calico",
  "calico_init",
  "coredns",
  "kubeproxy",
  "kuberouter",
  "konnectivity",
  "metricserver",
  "metrics",
];

/**
 * k0s up to 1.36 applies its EtcdMember CRD under this stack name, although it means `etcd-member`. It is not in the
 * list above because a node may already run a stack of this name.
 */
export const K0S_ETCD_STACK_NAME = "etcd";

/** Returns the known word that the user probably meant, or undefined if none is similar enough. */
export function findClosestWord(word: string, known: readonly string[]): string | undefined {
  const sortParts = (text: string): string => text.toLowerCase().split(/\W+/).toSorted().join("+");
  // The parts of a word may be in another order, as in worker+controller.
  const parts = sortParts(word);
  const reordered = /\W/.test(word) ? known.find((candidate) => sortParts(candidate) === parts) : undefined;
  if (reordered !== undefined) return reordered;
  let best: { readonly word: string; readonly distance: number } | undefined;
  for (const candidate of known) {
    const distance = editDistance(word.toLowerCase(), candidate.toLowerCase());
    if (best === undefined || distance < best.distance) best = { word: candidate, distance };
  }
  if (best === undefined) return undefined;
  const isPrefix = best.word.toLowerCase().startsWith(word.toLowerCase()) && word.length >= 3;
  // Two edits turn one short word into an unrelated one, such as icmp into tcp.
  const length = Math.min(word.length, best.word.length);
  return isPrefix || best.distance <= (length < 4 ? 1 : Math.ceil(length / 2)) ? best.word : undefined;
}

/** Returns true if the word is clearly a typo of a known word. This is stricter than `findClosestWord`. */
export function isMisspelling(word: string, known: readonly string[]): boolean {
  const near = findClosestWord(word, known);
  return near !== undefined && editDistance(word.toLowerCase(), near.toLowerCase()) <= Math.ceil(near.length / 3);
}

/** Counts insertions, deletions, substitutions and swaps of two adjacent characters. */
function editDistance(a: string, b: string): number {
  if (Math.abs(a.length - b.length) > 20) return 99;
  let beforePrevious: readonly number[] = [];
  let previous = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const substituted = (previous[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      const isSwapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      const swapped = isSwapped ? (beforePrevious[j - 2] ?? 0) + 1 : Infinity;
      row.push(Math.min(substituted, swapped, (previous[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1));
    }
    [beforePrevious, previous] = [previous, row];
  }
  return previous[b.length] ?? 0;
}
