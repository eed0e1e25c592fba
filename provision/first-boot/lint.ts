/**
 * This file is one catalogue of the checks of a document against the machine, which report every predictable failure at
 * once, before the first change. The checks are pure; read-inputs.ts reads the facts. Problems within one domain (disks,
 * tokens) are reported by that domain's planner.
 */
import { K0S_DEFAULT_VRRP_ROUTER_ID } from "../../config/schema/service.ts";
import type { Document } from "../../config/document.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { VrrpAdvertisement } from "../../k0s/vip/parse.ts";
import type { NetworkLink, NetworkState, MachineFacts } from "../machine/facts.ts";
import type { PlanningFindingCode } from "../machine/finding-codes.ts";
import { k0sSupportsRegistryConfig } from "../../render/outbound/render-registries.ts";
import type { DnsLookupResult } from "../machine/secrets.ts";
import { getSubnetBounds, selectNodeAddresses, findVrrpLink, listVrrpLinkCandidates } from "../machine/addresses.ts";
import { ipRangesOverlap, getIpFamily, isSameIpAddress } from "../../config/ip.ts";
import { findDefaultRoute, listGlobalAddresses, listUplinks } from "../machine/facts.ts";
import { splitEndpoint } from "../../wireguard/endpoints.ts";
import { WIREGUARD_DEFAULT_MTU } from "../../wireguard/peers.ts";
import { lintRequestedAddresses } from "../machine/lint-node-address.ts";

/** The results of probing the network, before planning, for conflicts with the cluster that the document describes. */
export interface NetworkConflictProbeResults {
  /** The MAC addresses that respond for the virtual IP. The field is absent if the probe could not run. */
  readonly holders?: readonly string[];
  /**
   * The VRRP advertisements received in four seconds on the virtual IP's link. The field is absent if listening failed.
   */
  readonly heard?: readonly Pick<VrrpAdvertisement, "from" | "virtualRouterId">[];
  /** The resolved addresses of overlay peers that are given by host name. */
  readonly overlayEndpoints?: readonly DnsLookupResult[];
  /**
   * The resolved host names of secret servers. They are resolved only if the document has an overlay that may route to
   * them.
   */
  readonly secretServers?: readonly DnsLookupResult[];
  /** The endpoints, such as `10.0.0.9:6443`, where an API server already responds. */
  readonly responding: readonly string[];
  /** The resolved addresses of cluster.endpoint. The field is absent if the endpoint is an IP address. */
  readonly endpointAddresses?: readonly string[];
}

export interface BootstrapLintInput {
  readonly document: Document;
  readonly facts: MachineFacts;
  readonly probes: NetworkConflictProbeResults;
  /** True if an earlier first-boot attempt on this node reached the k0s steps. */
  readonly hasK0sRecord: boolean;
}

const MIB = 1024 * 1024;

export function lintBootstrap(input: BootstrapLintInput): readonly Finding[] {
  const { document, facts } = input;
  return [
    ...lintMachine(document, facts),
    ...lintOldK0sData(input),
    ...lintRanges(document, facts),
    ...lintOverlayAllowedIps(document, facts, input.probes),
    ...lintOverlayMtu(document, facts),
    ...lintOverlayNames(document, facts),
    ...lintRequestedAddresses(document, facts),
    ...lintHa(input),
    ...lintLease(document, facts),
  ];
}

const error = (code: PlanningFindingCode, path: string, message: string, hint?: string): Finding => ({
  severity: "error",
  code,
  path,
  message,
  ...(hint === undefined ? {} : { hint }),
});
const warning = (code: PlanningFindingCode, path: string, message: string, hint?: string): Finding => ({
  ...error(code, path, message, hint),
  severity: "warning",
});

function lintMachine(document: Document, facts: MachineFacts): Finding[] {
  const findings: Finding[] = [];
  if (!facts.hasCgroup2) {
    findings.push(
      error(
        "no-cgroup2",
        "",
        "the kernel has no cgroup v2 hierarchy at /sys/fs/cgroup",
        "the kubelet requires cgroup v2",
      ),
    );
  }
  const [neededMib, recommendedMib] = document.role === "worker" ? [384, 900] : [512, 1800];
  const foundMib = Math.floor(facts.memoryBytes / MIB);
  if (foundMib < neededMib) {
    findings.push(
      error("memory", "role", `the machine has ${foundMib} MiB of memory, but at least ${neededMib} MiB is required`),
    );
  } else if (foundMib < recommendedMib) {
    findings.push(
      warning(
        "memory",
        "role",
        `${foundMib} MiB of memory is less than recommended for the role '${document.role ?? "node"}'`,
      ),
    );
  }
  const { version } = document.kubernetes;
  const found = facts.k0sVersion?.replace(/-sim$/, "");
  if (facts.k0sVersion === undefined) {
    findings.push(error("k0s-missing", "", "failed to get the k0s version from this image", "reinstall the image"));
  } else if (version !== undefined && version !== found) {
    findings.push(
      error(
        "k0s-version",
        "kubernetes.version",
        `the document requires k0s '${version}', but this image contains ${found ?? ""}`,
        "boot an image that contains that version",
      ),
    );
  }
  if (found !== undefined && !k0sSupportsRegistryConfig(found) && (document.registries ?? []).length > 0) {
    const message = `registries require k0s 1.36 or later, but this image contains ${found}`;
    findings.push(
      error("k0s-too-old", "registries", message, "install a newer image, or remove registries from the document"),
    );
  }
  return findings;
}

function lintOldK0sData({ facts, hasK0sRecord }: BootstrapLintInput): Finding[] {
  if (facts.oldK0s.length === 0 || hasK0sRecord) return [];
  return [
    error(
      "old-k0s",
      "",
      `/var/lib/k0s contains data from another installation: ${facts.oldK0s.join(", ")}`,
      "reset this node, or delete that data if it is no longer needed",
    ),
  ];
}

/**
 * Refuses an overlay that is named like an existing link. networkd matches by name, so the overlay's configuration
 * would replace the link's.
 */
function lintOverlayNames(document: Document, { links }: MachineFacts): Finding[] {
  return document.wireguard.flatMap(({ name }, index) =>
    links.some((link) => link.name === name && link.kind !== "wireguard")
      ? [
          error(
            "overlay-name",
            `wireguard[${index}].name`,
            `a network interface named '${name}' already exists on this machine`,
            "choose another name",
          ),
        ]
      : [],
  );
}

/** Returns the links other than the document's overlays, which come up later and have their own checks. */
const nonOverlayLinks = (document: Document, facts: Pick<MachineFacts, "links">): readonly NetworkLink[] =>
  listUplinks(document, facts).filter((link) => !document.wireguard.some((overlay) => overlay.name === link.name));

/**
 * Refuses a pod or service range that overlaps the node's own network, because packets for the gateway would go to a
 * pod.
 */
function lintRanges(document: Document, facts: MachineFacts): Finding[] {
  const findings: Finding[] = [];
  const localRanges = [
    ...nonOverlayLinks(document, facts).flatMap((link) =>
      listGlobalAddresses(link).map(({ address, prefix }) => ({
        what: `the network of ${link.name}`,
        range: `${address}/${prefix}`,
      })),
    ),
    ...facts.routes.flatMap(({ gateway }) => (gateway === undefined ? [] : [{ what: "the gateway", range: gateway }])),
    ...facts.nameservers.map((range) => ({ what: "the DNS server", range: range.split("%")[0] ?? range })),
  ];
  for (const field of ["podCIDR", "serviceCIDR"] as const) {
    const cluster = document.network[field];
    for (const { what, range } of localRanges) {
      if (!ipRangesOverlap(cluster, range)) continue;
      findings.push(
        error(
          "range-overlap",
          `network.${field}`,
          `'${cluster}' overlaps ${what} (${range})`,
          "choose another range for the cluster",
        ),
      );
    }
  }
  return findings;
}

/**
 * Refuses allowedIPs that route the node's own network, the service range, the virtual IP or a peer's endpoint into the
 * tunnel, which would cut the node off.
 */
export function lintOverlayAllowedIps(
  document: Document,
  facts: Pick<MachineFacts, "links">,
  { overlayEndpoints = [] }: NetworkConflictProbeResults,
): Finding[] {
  const findings: Finding[] = [];
  const vip = document.ha.virtualIP?.split("/")[0];
  const localRanges = nonOverlayLinks(document, facts).flatMap((link) =>
    listGlobalAddresses(link).map(({ address, prefix }) => ({
      what: `the network of ${link.name}`,
      range: `${address}/${prefix}`,
    })),
  );
  const endpoints = document.wireguard.flatMap((overlay) =>
    overlay.peers.flatMap(({ endpoint }) => {
      const host = endpoint?.replace(/:\d+$/, "").replace(/^\[|\]$/g, "");
      return host !== undefined && (host.includes(":") || /^[\d.]+$/.test(host)) ? [host] : [];
    }),
  );
  const protectedRanges = [
    ...localRanges,
    { what: "the service range", range: document.network.serviceCIDR },
    ...(vip === undefined ? [] : [{ what: "the virtual IP", range: vip }]),
    ...endpoints.map((range) => ({ what: "a peer's endpoint", range })),
    ...overlayEndpoints.flatMap(({ name, addresses }) =>
      addresses.map((range) => ({ what: `the peer endpoint ${name}`, range })),
    ),
  ];
  document.wireguard.forEach((overlay, index) =>
    overlay.peers.forEach((peer, peerIndex) =>
      peer.allowedIPs.forEach((allowed, allowedIndex) => {
        for (const { what, range } of protectedRanges) {
          if (!ipRangesOverlap(allowed, range)) continue;
          const path = `wireguard[${index}].peers[${peerIndex}].allowedIPs[${allowedIndex}]`;
          findings.push(
            error("overlay-swallows", path, `'${allowed}' would route ${what} (${range}) into the WireGuard tunnel`),
          );
        }
      }),
    ),
  );
  return findings;
}

/** WireGuard's overhead for each packet, by the IP version of the outer packet. */
const WIREGUARD_OVERHEAD_BYTES = { 4: 60, 6: 80 } as const;

function lintOverlayMtu(document: Document, facts: MachineFacts): Finding[] {
  const link = facts.links.find(({ name }) => name === findDefaultRoute(facts.routes)?.device);
  if (link === undefined || link.mtu === 0) return [];
  return document.wireguard.flatMap(({ name, mtu = WIREGUARD_DEFAULT_MTU, peers }, index) => {
    const hosts = peers.flatMap(({ endpoint }) => splitEndpoint(endpoint ?? "")?.host ?? []);
    // A host name may resolve to either family, so IPv6 overhead is assumed only for a literal IPv6 address.
    const overheadBytes = hosts.some((host) => host.includes(":"))
      ? WIREGUARD_OVERHEAD_BYTES[6]
      : WIREGUARD_OVERHEAD_BYTES[4];
    if (hosts.length === 0 || mtu + overheadBytes <= link.mtu) return [];
    const message = `MTU ${mtu} of overlay ${name} is too large for ${link.name}, whose MTU is ${link.mtu}`;
    return [
      warning(
        "overlay-mtu",
        `wireguard[${index}].mtu`,
        message,
        `set mtu to at most ${link.mtu - overheadBytes} on both ends of the tunnel`,
      ),
    ];
  });
}

interface HaLintInput extends Omit<BootstrapLintInput, "facts"> {
  readonly facts: NetworkState;
  /** Set if the only controller of a running cluster gets the virtual IP. */
  readonly isGrowing?: true;
}

export function lintHa({ document, facts, probes, hasK0sRecord, isGrowing }: HaLintInput): Finding[] {
  const { ha, cluster } = document;
  if (!ha.enabled || ha.virtualIP === undefined) return [];
  const findings: Finding[] = [];
  const vip = ha.virtualIP.split("/")[0] ?? "";
  const link = findVrrpLink(document, facts);
  const path = "ha.virtualIP";
  if (link === undefined) {
    const problem =
      ha.interface === undefined ? "there is no default route" : `there is no interface '${ha.interface}'`;
    const candidates = listVrrpLinkCandidates(document, facts).map(({ name }) => name);
    if (candidates.length > 0) {
      const message = `${candidates.length} interfaces have the MAC address '${ha.interface}': ${candidates.join(", ")}`;
      return [
        error(
          "no-link",
          "ha.interface",
          message,
          "set ha.interface to the name of the one that should hold the virtual IP",
        ),
      ];
    }
    const present = facts.links.filter((each) => !each.isLoopback).map(({ name, mac }) => `${name} (${mac})`);
    return [
      error(
        "no-link",
        "ha.interface",
        `cannot choose an interface for the virtual IP: ${problem}`,
        `available interfaces: ${present.join(", ")}`,
      ),
    ];
  }
  const networks = listGlobalAddresses(link, getIpFamily(vip));
  const network = networks.find(({ address, prefix }) => ipRangesOverlap(`${address}/${prefix}`, vip));
  if (network === undefined) {
    const found = networks.map(({ address, prefix }) => `${address}/${prefix}`).join(", ");
    findings.push(
      error(
        "vip-off-subnet",
        path,
        `virtual IP '${vip}' is not in any subnet of ${link.name}`,
        `addresses of that interface: ${found === "" ? "none" : found}`,
      ),
    );
  } else {
    const { first, last } = getSubnetBounds(`${network.address}/${network.prefix}`);
    // IPv6 has no broadcast address, and its first address is the subnet-router anycast address (RFC 4291, section
    // 2.6.1).
    const bits = getIpFamily(vip) === 4 ? 32 : 128;
    const taken = bits === 32 ? [first, last] : [first];
    if (network.prefix < bits - 1 && taken.some((each) => isSameIpAddress(each, vip))) {
      findings.push(error("vip-boundary", path, `'${vip}' is the network or broadcast address of ${link.name}`));
    }
    const prefix = Number(ha.virtualIP.split("/")[1]);
    if (prefix !== network.prefix && prefix !== bits) {
      const message = `the prefix length of '${ha.virtualIP}' differs from the subnet of ${link.name} (${network.address}/${network.prefix}), so an extra route is added and removed whenever the virtual IP moves`;
      findings.push(warning("vip-prefix", path, message, `use ${vip}/${network.prefix}`));
    }
  }
  ha.unicastPeers.forEach((peer, index) => {
    if (!facts.links.some((each) => each.addresses.some(({ address }) => isSameIpAddress(address, peer)))) return;
    const message = `'${peer}' is this node's own address, which k0s does not accept as a peer`;
    findings.push(error("peer-own", `ha.unicastPeers[${index}]`, message, "list only the other controllers"));
  });
  // Once k0s has been started, keepalived on this node may itself hold the virtual IP.
  if (!hasK0sRecord) {
    if (facts.links.some((each) => each.addresses.some(({ address }) => isSameIpAddress(address, vip)))) {
      findings.push(
        error("vip-own", path, `'${vip}' is already assigned to this node`, "the virtual IP must be an unused address"),
      );
    }
    findings.push(...(isGrowing ? lintVrrpConflicts : lintNewCluster)(document, vip, probes));
  }
  if (facts.routes.some(({ gateway }) => gateway !== undefined && isSameIpAddress(gateway, vip))) {
    findings.push(error("vip-gateway", path, `virtual IP '${vip}' is the gateway's address`));
  }
  const resolved = probes.endpointAddresses;
  if (resolved !== undefined && !resolved.some((address) => isSameIpAddress(address, vip))) {
    const resolution = resolved.length === 0 ? "does not resolve" : `resolves to ${resolved.join(", ")}`;
    findings.push(
      error(
        "endpoint-elsewhere",
        "cluster.endpoint",
        `'${cluster.endpoint ?? ""}' ${resolution}, but must resolve to the virtual IP '${vip}'`,
      ),
    );
  }
  return findings;
}

/**
 * Refuses to create a new cluster if its virtual IP or router id is in use, because two clusters would then share it.
 */
function lintNewCluster(document: Document, vip: string, probes: NetworkConflictProbeResults): Finding[] {
  const { responding } = probes;
  if (document.join !== undefined) return [];
  if (responding.length > 0) {
    const message = `this cluster already exists: got a response from ${responding.join(", ")}`;
    return [error("cluster-exists", "join", message, "give this node a join token")];
  }
  return lintVrrpConflicts(document, vip, probes, "if that is this cluster, give this node a join token; otherwise ");
}

function lintVrrpConflicts(
  document: Document,
  vip: string,
  { holders = [], heard = [] }: NetworkConflictProbeResults,
  hintPrefix = "",
): Finding[] {
  const findings: Finding[] = [];
  if (holders.length > 0) {
    const message = `virtual IP '${vip}' is already in use by ${holders.join(", ")}`;
    findings.push(error("vip-taken", "ha.virtualIP", message, "choose a free address"));
  }
  const id = document.ha.virtualRouterID ?? K0S_DEFAULT_VRRP_ROUTER_ID;
  const others = heard.filter(({ virtualRouterId }) => virtualRouterId === id).map(({ from }) => from);
  if (others.length > 0) {
    const message = `VRRP router ID ${id} is already in use on this network, advertised by ${others.join(", ")}`;
    const taken = [...new Set(heard.map(({ virtualRouterId }) => virtualRouterId))].toSorted((a, b) => a - b);
    const hint = `${hintPrefix}choose another ha.virtualRouterID (in use: ${taken.join(", ")})`;
    findings.push(error("vrid-taken", "ha.virtualRouterID", message, hint));
  }
  return findings;
}

/**
 * Warns if a controller's address comes from DHCP. The address is in its certificates and in etcd, so a changed lease
 * takes it out of the cluster.
 */
function lintLease(document: Document, facts: MachineFacts): Finding[] {
  if (document.role === "worker" || document.role === "single" || document.role === undefined) return [];
  const recorded = selectNodeAddresses(document, facts);
  const device = findDefaultRoute(facts.routes)?.device;
  const leased = facts.links
    .filter((link) => recorded.nodeIp !== undefined || link.name === device)
    .flatMap((link) => listGlobalAddresses(link).filter((address) => address.isDynamic))
    .find(({ address }) => recorded.nodeIp === undefined || isSameIpAddress(address, recorded.nodeIp));
  if (leased === undefined) return [];
  return [
    warning(
      "leased-address",
      "",
      `this controller's address ${leased.address} is a DHCP lease and may change`,
      "reserve the address in the DHCP server, or set a static address with links or ip=",
    ),
  ];
}
