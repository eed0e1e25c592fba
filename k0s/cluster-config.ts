import type { Addon, Document } from "../config/document.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import { isDualStack, overlayAddress } from "./addresses.ts";
import { mergePatch, type Plain, valueAt } from "./merge.ts";
import { quote, writeYaml } from "./yaml.ts";

/** An IPv4 pod packet needs 50 bytes of VXLAN around it, and the overlay is 1420 unless told otherwise. */
const WIREGUARD_MTU = 1420;
const VXLAN_BYTES = 50;

const unique = <T>(items: readonly T[]): T[] => [...new Set(items)];

/** Only what is there: k0s takes an empty value for a given one. */
const given = (map: Plain): Plain => Object.fromEntries(Object.entries(map).filter(([, value]) => value !== undefined));

const orAbsent = (map: Plain): Plain | undefined => (Object.keys(map).length === 0 ? undefined : map);

function apiSection(document: Document, addresses: RecordedAddresses): Plain {
  const { endpoint, subjectAltNames } = document.cluster;
  const { ha } = document;
  const overlay = overlayAddress(document);
  const sans = unique([endpoint, ...subjectAltNames, overlay].filter((name) => name !== undefined));
  return given({
    address: overlay ?? addresses.apiAddress,
    // With it agents dial one controller only, and nobody else can serve logs, exec and webhooks.
    externalAddress: ha.enabled ? undefined : endpoint,
    sans: sans.length === 0 ? undefined : sans,
  });
}

/** Over the overlay the CNI must wrap pod packets itself: bare ones are not in allowedIPs and are dropped. */
function cniSection(document: Document): Plain {
  const overlay = document.wireguard.find((link) => link.nodeAddress);
  switch (document.network.cni) {
    case "kuberouter":
      return overlay === undefined ? {} : { kuberouter: { extraArgs: { "overlay-type": "full" } } };
    case "calico": {
      const mtu = overlay === undefined ? undefined : (overlay.mtu ?? WIREGUARD_MTU) - VXLAN_BYTES;
      // Else Calico takes the first card it finds.
      const method = "kubernetes-internal-ip";
      const ipV6AutodetectionMethod = isDualStack(document) ? method : undefined;
      return { calico: given({ mtu, ipAutodetectionMethod: method, ipV6AutodetectionMethod }) };
    }
    case "custom":
      return {};
    default:
      return document.network.cni satisfies never;
  }
}

function loadBalancing(document: Document, addresses: RecordedAddresses): Plain | undefined {
  const { ha } = document;
  if (!ha.enabled) return undefined;
  const isUnicast = ha.unicastPeers.length > 0;
  const instance = given({
    virtualIPs: [ha.virtualIP],
    authPass: `<secret:${ha.authPassFrom === undefined ? "ha.authPass" : "ha.authPassFrom"}>`,
    interface: ha.interface,
    virtualRouterID: ha.virtualRouterID,
    unicastPeers: isUnicast ? ha.unicastPeers : undefined,
    unicastSourceIP: isUnicast ? addresses.unicastSourceIp : undefined,
  });
  return { enabled: true, type: "Keepalived", keepalived: { vrrpInstances: [instance] } };
}

function storageSection(document: Document, addresses: RecordedAddresses): Plain {
  // kine without a dataSource is k0s's own SQLite file.
  if (document.storage.type === "sqlite") return { type: "kine" };
  const peerAddress = overlayAddress(document) ?? addresses.peerAddress;
  return given({ type: "etcd", etcd: peerAddress === undefined ? undefined : { peerAddress } });
}

/**
 * With ha each node reaches all controllers by itself, through its loopback. k0s's own port there is that of our API. Who gives
 * an external address in the patch wants that: k0s refuses the two together.
 */
function nodeLocalBalancing({ ha, k0s }: Document): Plain | undefined {
  const external = valueAt(k0s.patch, ["spec", "api", "externalAddress"]);
  if (!ha.enabled || (typeof external === "string" && external !== "")) return undefined;
  return { enabled: true, envoyProxy: { apiServerBindPort: 7450 } };
}

/**
 * k0s writes name, namespace and version into the text of its Chart object as they are: a version needs quotes of its
 * own, else `1.10` is a number there. Volume claims would not survive the replacing that a forced upgrade is.
 */
const chart = (addon: Addon): Plain =>
  given({
    name: addon.name,
    chartname: addon.chart,
    version: addon.version === undefined ? undefined : quote(addon.version),
    namespace: addon.namespace,
    forceUpgrade: false,
    values: Object.keys(addon.values ?? {}).length === 0 ? undefined : writeYaml(addon.values),
  });

function extensionsSection(addons: readonly Addon[]): Plain | undefined {
  const repositories = new Map<string, Plain>();
  for (const { repository } of addons) {
    if (repository !== undefined && !repositories.has(repository.name)) {
      repositories.set(repository.name, { name: repository.name, url: repository.url });
    }
  }
  const helm = given({
    repositories: repositories.size === 0 ? undefined : [...repositories.values()],
    charts: addons.length === 0 ? undefined : addons.map(chart),
  });
  return orAbsent(helm) === undefined ? undefined : { helm };
}

/** The ClusterConfig as Corium means it, before the operator's patch. */
export function modelledConfig(document: Document, addresses: RecordedAddresses): Plain {
  const { network } = document;
  return {
    apiVersion: "k0s.k0sproject.io/v1beta1",
    kind: "ClusterConfig",
    metadata: { name: document.cluster.name },
    spec: given({
      api: orAbsent(apiSection(document, addresses)),
      extensions: extensionsSection(document.addons),
      network: given({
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

/** The ClusterConfig that k0s gets: the model with `k0s.patch` merged last. Secrets stand as placeholders. */
export function clusterConfig(document: Document, addresses: RecordedAddresses): Plain {
  return mergePatch(modelledConfig(document, addresses), document.k0s.patch) as Plain;
}
