import type { Addon, Document } from "../config/document.ts";
import { getValueAtPath } from "../config/path.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import { isDualStack, overlayNodeAddress } from "./addresses.ts";
import { apiServerArguments } from "./api-server/render.ts";
import { deepMergeK0sConfig, isMap, type PlainMap } from "./merge.ts";
import { K0S_DATA_DIR } from "./paths.ts";
import { valuesFromField } from "../config/secrets/secret-content.ts";
import { renderValuesPlaceholder } from "./secret-content.ts";
import { computeKubeRouterPodMtu, findNodeOverlayMtu } from "./pod-network.ts";
import { quoteYamlString, formatPortableYaml } from "./yaml.ts";
import { chartFileName } from "../config/kubernetes/chart-files.ts";
import { secretFilePath } from "../config/secrets/secret-files.ts";
import { buildEncryptionConfig } from "./secret-encryption/model.ts";

/** VXLAN adds this much to each IPv4 pod packet. */
const VXLAN_BYTES = 50;

/**
 * This is k0s's default with `_synchronous=FULL`, without which a power loss undoes the last commits (ADR 0415). The path
 * must never change, because k0s would start with an empty datastore.
 */
const SQLITE_DATA_SOURCE = `sqlite://file:${K0S_DATA_DIR}/db/state.db?mode=rwc&_journal=WAL&_synchronous=FULL`;

const unique = <T>(items: readonly T[]): T[] => [...new Set(items)];

/** Drops undefined entries, because k0s treats an empty value as one that was set. */
const withoutUndefined = (map: PlainMap): PlainMap =>
  Object.fromEntries(Object.entries(map).filter(([, value]) => value !== undefined));

const undefinedIfEmpty = (map: PlainMap): PlainMap | undefined => (Object.keys(map).length === 0 ? undefined : map);

function apiSection(document: Document, addresses: RecordedNodeIps): PlainMap {
  const { endpoint, subjectAltNames } = document.cluster;
  const { ha } = document;
  const overlay = overlayNodeAddress(document);
  const sans = unique([endpoint, ...subjectAltNames, overlay].filter((name) => name !== undefined));
  return withoutUndefined({
    address: overlay ?? addresses.apiAddress,
    // With an external address, konnectivity agents connect to only one controller, and the others cannot serve logs,
    // exec or webhooks.
    externalAddress: ha.enabled ? undefined : endpoint,
    sans: sans.length === 0 ? undefined : sans,
  });
}

/**
 * On a WireGuard overlay the CNI must encapsulate pod packets, because pod addresses are not in allowedIPs and would be
 * dropped.
 */
function cniSection(document: Document): PlainMap {
  const overlayMtu = findNodeOverlayMtu(document);
  switch (document.network.cni) {
    case "kuberouter": {
      if (overlayMtu === undefined) return {};
      const mtu = computeKubeRouterPodMtu(document, overlayMtu);
      return { kuberouter: { autoMTU: false, mtu, extraArgs: { "overlay-type": "full" } } };
    }
    case "calico": {
      const mtu = overlayMtu === undefined ? undefined : overlayMtu - VXLAN_BYTES;
      // Without this, Calico uses the first network interface that it finds.
      const method = "kubernetes-internal-ip";
      const ipV6AutodetectionMethod = isDualStack(document) ? method : undefined;
      return { calico: withoutUndefined({ mtu, ipAutodetectionMethod: method, ipV6AutodetectionMethod }) };
    }
    case "custom":
      return {};
    default:
      return document.network.cni satisfies never;
  }
}

function loadBalancing(document: Document, addresses: RecordedNodeIps): PlainMap | undefined {
  const { ha } = document;
  if (!ha.enabled) return undefined;
  const isUnicast = ha.unicastPeers.length > 0;
  const instance = withoutUndefined({
    virtualIPs: [ha.virtualIP],
    authPass: `<secret:${ha.authPassFrom === undefined ? "ha.authPass" : "ha.authPassFrom"}>`,
    interface: ha.interface,
    virtualRouterID: ha.virtualRouterID,
    unicastPeers: isUnicast ? ha.unicastPeers : undefined,
    unicastSourceIP: isUnicast ? addresses.unicastSourceIp : undefined,
  });
  return { enabled: true, type: "Keepalived", keepalived: { vrrpInstances: [instance] } };
}

function storageSection(document: Document, addresses: RecordedNodeIps): PlainMap {
  if (document.storage.type === "sqlite") return { type: "kine", kine: { dataSource: SQLITE_DATA_SOURCE } };
  const peerAddress = overlayNodeAddress(document) ?? addresses.peerAddress;
  return withoutUndefined({ type: "etcd", etcd: peerAddress === undefined ? undefined : { peerAddress } });
}

/**
 * With HA, each node reaches all controllers through a load balancer on its loopback address. k0s's default port for it
 * is the port of Corium's API, so another is used. It stays off if the patch sets an external address, because k0s
 * refuses the two together.
 */
function nodeLocalBalancing({ ha, k0s }: Document): PlainMap | undefined {
  const external = getValueAtPath(k0s.patch, ["spec", "api", "externalAddress"]);
  if (!ha.enabled || (typeof external === "string" && external !== "")) return undefined;
  return { enabled: true, envoyProxy: { apiServerBindPort: 7450 } };
}

/**
 * k0s pastes name, namespace and version verbatim into its Chart object's YAML, so a version needs its own quotes or
 * `1.10` becomes a number. Forced upgrades are off because they replace objects, which volume claims do not survive.
 */
const chart = (addon: Addon): PlainMap =>
  withoutUndefined({
    name: addon.name,
    chartname: addon.sha256 === undefined ? addon.chart : secretFilePath(chartFileName(addon.sha256)),
    version: addon.version === undefined ? undefined : quoteYamlString(addon.version),
    namespace: addon.namespace,
    forceUpgrade: false,
    timeout: addon.timeout,
    values: chartValues(addon),
  });

/** k0s upgrades a release only for a new version or a new text of its values, so the text names the chart file. */
function chartValues({ name, values = {}, valuesFrom, sha256 }: Addon): string | undefined {
  const comments =
    (sha256 === undefined ? "" : `# chart file ${sha256}\n`) +
    (valuesFrom === undefined ? "" : renderValuesPlaceholder(valuesFromField(name)));
  return comments === "" && Object.keys(values).length === 0 ? undefined : comments + formatPortableYaml(values);
}

/** k0s pastes the user name verbatim too. */
function repositoryLogin({ name, repository }: Addon): PlainMap {
  if (repository?.user === undefined) return {};
  const field = repository.password === undefined ? "passwordFrom" : "password";
  return { username: quoteYamlString(repository.user), password: `<secret:addons[${name}].repository.${field}>` };
}

function extensionsSection(addons: readonly Addon[]): PlainMap | undefined {
  const repositories = new Map<string, PlainMap>();
  for (const addon of addons) {
    if (addon.repository === undefined) continue;
    const { name, url } = addon.repository;
    const key = url.startsWith("oci://") ? url : name;
    repositories.set(key, { name, url, ...repositories.get(key), ...repositoryLogin(addon) });
  }
  const helm = withoutUndefined({
    repositories: repositories.size === 0 ? undefined : [...repositories.values()],
    charts: addons.length === 0 ? undefined : addons.map(chart),
  });
  return undefinedIfEmpty(helm) === undefined ? undefined : { helm };
}

/** Builds the k0s ClusterConfig from the document's fields, before `k0s.patch` is applied. */
export function buildUnpatchedClusterConfig(document: Document, addresses: RecordedNodeIps): PlainMap {
  const { network } = document;
  return {
    apiVersion: "k0s.k0sproject.io/v1beta1",
    kind: "ClusterConfig",
    metadata: { name: document.cluster.name },
    spec: withoutUndefined({
      api: undefinedIfEmpty(apiSection(document, addresses)),
      extensions: extensionsSection(document.addons),
      network: withoutUndefined({
        provider: network.cni,
        podCIDR: network.podCIDR,
        serviceCIDR: network.serviceCIDR,
        ...cniSection(document),
        controlPlaneLoadBalancing: loadBalancing(document, addresses),
        nodeLocalLoadBalancing: nodeLocalBalancing(document),
      }),
      storage: storageSection(document, addresses),
      telemetry: { enabled: false },
    }),
  };
}

/** The patch can change an argument of the API server, but an empty `extraArgs:` in it does not remove them all. */
export function buildPatchedClusterConfig(document: Document, addresses: RecordedNodeIps): PlainMap {
  const patched = deepMergeK0sConfig(buildUnpatchedClusterConfig(document, addresses), document.k0s.patch) as PlainMap;
  const own = apiServerArguments(document);
  if (Object.keys(own).length === 0) return patched;
  const ofPatch = getValueAtPath(patched, ["spec", "api", "extraArgs"]);
  const extraArgs = { ...own, ...(isMap(ofPatch) && ofPatch) };
  return deepMergeK0sConfig(patched, { spec: { api: { extraArgs } } }) as PlainMap;
}

/**
 * Builds the ClusterConfig that k0s gets. Secrets appear as placeholders. The encryption file comes after `k0s.patch`,
 * so that an empty `extraArgs:` there cannot take the key away from the API server.
 */
export const buildClusterConfig = (document: Document, addresses: RecordedNodeIps): PlainMap =>
  deepMergeK0sConfig(buildPatchedClusterConfig(document, addresses), buildEncryptionConfig(document)) as PlainMap;
