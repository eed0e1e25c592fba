/**
 * Checks the rendered ClusterConfig against k0s's schema. k0s silently drops most misspelled keys, so Corium warns
 * about them.
 */
import type { Document } from "../config/document.ts";
import { findClosestWord } from "../config/values/names.ts";
import { formatDocumentPath, getValueAtPath, type DocumentFieldPath } from "../config/path.ts";
import type { Finding } from "../lib/core/finding.ts";
import { joinsExistingCluster } from "./argv.ts";
import { K0S_IMAGE_SETTINGS } from "./images/select.ts";
import { lintK0sPorts } from "./lint-ports.ts";
import { lintPatchFiles } from "./patch-files.ts";
import { findClusterConfigViolations, type K0sConfigFieldPath, type K0sSchemaViolation } from "./schema.ts";

const VRRP = "spec.network.controlPlaneLoadBalancing.keepalived.vrrpInstances[0]";

/** A stand-in value of the maximum secret length, because the placeholder is longer than the schema allows. */
const SECRET_SAMPLE = "xxxxxxxx";

/** Maps paths in k0s.yaml to the document fields that they are rendered from. */
const DOCUMENT_PATHS: readonly (readonly [string, DocumentFieldPath])[] = [
  ["metadata.name", ["cluster", "name"]],
  ["spec.api.externalAddress", ["cluster", "endpoint"]],
  ["spec.api.sans", ["cluster", "subjectAltNames"]],
  ["spec.network.podCIDR", ["network", "podCIDR"]],
  ["spec.network.serviceCIDR", ["network", "serviceCIDR"]],
  ["spec.network.provider", ["network", "cni"]],
  [`${VRRP}.virtualIPs`, ["ha", "virtualIP"]],
  [`${VRRP}.interface`, ["ha", "interface"]],
  [`${VRRP}.virtualRouterID`, ["ha", "virtualRouterID"]],
  [`${VRRP}.unicastPeers`, ["ha", "unicastPeers"]],
  [`${VRRP}.authPass`, ["ha", "authPass"]],
  ["spec.network.controlPlaneLoadBalancing", ["ha"]],
  ["spec.extensions.helm", ["addons"]],
  ["spec.storage", ["storage", "type"]],
];

/**
 * Translates a k0s.yaml path to a document path: in the patch if the patch sets it or its parent, otherwise the field
 * it is rendered from, and as a fallback in the patch.
 */
function pathInDocument(patch: unknown, path: K0sConfigFieldPath): DocumentFieldPath {
  const inPatch = ["k0s", "patch", ...path];
  if (getValueAtPath(patch, path) !== undefined) return inPatch;
  if (path.length > 1 && getValueAtPath(patch, path.slice(0, -1)) !== undefined) return inPatch;
  const text = formatDocumentPath(path);
  const isBelow = (start: string): boolean =>
    text === start || text.startsWith(`${start}.`) || text.startsWith(`${start}[`);
  return DOCUMENT_PATHS.find(([start]) => isBelow(start))?.[1] ?? inPatch;
}

/** Suggests a fix for an unknown key, which is either misspelled or a `spec` block at the wrong level. */
function hintFor(key: string, known: readonly string[]): string | undefined {
  const near = findClosestWord(key, known);
  if (near !== undefined) return `did you mean ${near}?`;
  const belongsUnderSpec = !findClusterConfigViolations({ spec: { [key]: {} } }).some(
    ({ kind }) => kind === "unknown-key",
  );
  return belongsUnderSpec ? `${key} belongs directly below spec` : undefined;
}

function toFinding(patch: unknown, violation: K0sSchemaViolation): Finding {
  const path = formatDocumentPath(pathInDocument(patch, violation.path));
  if (violation.kind !== "unknown-key") {
    const { hint, effect = "k0s will refuse it" } = violation;
    const message = `${violation.message}: ${effect}`;
    return { severity: "warning", code: "k0s-schema", path, message, ...(hint === undefined ? {} : { hint }) };
  }
  const hint = hintFor(String(violation.path.at(-1)), violation.known ?? []);
  const effect = violation.isRejected === true ? "k0s will refuse it" : "k0s silently ignores it";
  return {
    severity: "warning",
    code: "k0s-unknown-key",
    path,
    message: `${violation.message}: ${effect}`,
    ...(hint === undefined ? {} : { hint }),
  };
}

/**
 * Kubernetes allows at most 16 bits between the cluster's pod range and a node's range. k0s gives each node an IPv6
 * /117.
 */
const NODE_BITS = 16;
const NODE_MASK = 117;

/**
 * Refuses an IPv6 pod range that cannot be split among nodes. The controller manager would crash in a loop, so no
 * node would join and no deployment would work.
 */
function lintPodRange(config: unknown): readonly Finding[] {
  const at = ["spec", "network", "dualStack"];
  const range = getValueAtPath(config, [...at, "IPv6podCIDR"]);
  if (getValueAtPath(config, [...at, "enabled"]) !== true || typeof range !== "string") return [];
  const configuredMask = getValueAtPath(config, ["spec", "controllerManager", "extraArgs", "node-cidr-mask-size-ipv6"]);
  const mask = configuredMask === undefined ? NODE_MASK : Number(configuredMask);
  const [network = "", length] = range.split("/");
  const prefix = Number(length);
  if (prefix <= mask && mask - prefix <= NODE_BITS) return [];
  return [
    {
      severity: "error",
      code: "pod-range",
      path: formatDocumentPath(["k0s", "patch", ...at, "IPv6podCIDR"]),
      message: `cannot allocate node ranges from ${range}: each node gets a /${mask}, and the pod range must be 0 to ${NODE_BITS} bits larger`,
      hint: `use a range from /${mask - NODE_BITS} to /${mask}, e.g. ${network}/${mask - 9}, or set node-cidr-mask-size-ipv6 in spec.controllerManager.extraArgs`,
    },
  ];
}

/** Warns about pinned versions, which `k0s config create` and k0sctl have written into many configurations. */
function lintPinnedImages(patch: unknown): readonly Finding[] {
  return K0S_IMAGE_SETTINGS.map((setting) => [...setting.split("."), "version"])
    .filter((path) => (getValueAtPath(patch, path) ?? "") !== "")
    .map((path) => ({
      severity: "warning",
      code: "pinned-image",
      path: formatDocumentPath(["k0s", "patch", ...path]),
      message: "this image's version is pinned and does not follow upgrades, so it may not work with the node's k0s",
      hint: "remove the image from the patch; for another registry, set registries or spec.images.repository",
    }));
}

/**
 * Warns if nothing balances traffic across several controllers, in which case agents reach only the one that they
 * joined through. Only a joining controller is known to have peers.
 */
export function lintControllerLoadBalancing(document: Document, config: unknown): readonly Finding[] {
  const network = ["spec", "network"];
  const isOn = (section: string): boolean => getValueAtPath(config, [...network, section, "enabled"]) === true;
  if (document.role === "worker") return [];
  if (document.ha.enabled && !isOn("controlPlaneLoadBalancing")) {
    return [
      {
        severity: "warning",
        code: "no-balancer",
        path: formatDocumentPath(["k0s", "patch", ...network, "controlPlaneLoadBalancing"]),
        message: `ha is enabled, but the patch disables control plane load balancing, so no controller holds ${document.ha.virtualIP ?? "the virtual IP"}`,
        hint: "remove this setting from the patch, or set ha.enabled: false",
      },
    ];
  }
  if (!joinsExistingCluster(document)) return [];
  if (isOn("controlPlaneLoadBalancing") || isOn("nodeLocalLoadBalancing")) return [];
  if (getValueAtPath(config, ["spec", "api", "externalAddress"]) !== undefined) return [];
  return [
    {
      severity: "warning",
      code: "no-balancer",
      path: "cluster.endpoint",
      message:
        "the cluster has several controllers but no load balancer: workers and pod log requests reach only one of them",
      hint: "enable ha, point cluster.endpoint at a load balancer for ports 6443, 9443 and 8132, or enable nodeLocalLoadBalancing in k0s.patch",
    },
  ];
}

const withSampleSecrets = (value: unknown): unknown =>
  JSON.parse(JSON.stringify(value), (_, item: unknown) =>
    typeof item === "string" && /^<secret:[^>]+>$/.test(item) ? SECRET_SAMPLE : item,
  );

/**
 * Lints a rendered ClusterConfig. What the schema refuses is a warning, because `k0s config validate` on the node makes
 * the final decision. Paths refer to the document, so every command reports the same. If `isAddressKnown` is false, the address
 * that only the node knows is not reported as missing.
 */
export function lintClusterConfig(config: unknown, document: Document, isAddressKnown: boolean): readonly Finding[] {
  const { patch } = document.k0s;
  const isKnownOnlyOnNode = ({ kind, path }: K0sSchemaViolation): boolean =>
    !isAddressKnown && kind === "missing" && formatDocumentPath(path) === `${VRRP}.unicastSourceIP` && isModelled(path);
  const isModelled = (path: K0sConfigFieldPath): boolean => getValueAtPath(patch, path.slice(0, -1)) === undefined;
  const violations = findClusterConfigViolations(withSampleSecrets(config)).filter(
    (found) => !isKnownOnlyOnNode(found),
  );
  const findings = violations.map((found) => toFinding(patch, found));
  return [
    ...findings,
    ...lintK0sPorts(config, document),
    ...lintPodRange(config),
    ...lintPinnedImages(patch),
    ...lintPatchFiles(patch),
  ].toSorted((a, b) => (a.path < b.path ? -1 : 1));
}
