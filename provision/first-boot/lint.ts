/**
 * This file is one catalogue of the checks of a document against the machine, which report every predictable failure at
 * once, before the first change. The checks are pure; read-inputs.ts reads the facts. Problems within one domain (disks,
 * tokens) are reported by that domain's planner.
 */
import type { Document } from "../../config/document.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { NetworkLink, MachineFacts } from "../machine/facts.ts";
import { planningError as error, planningWarning as warning } from "../machine/finding-codes.ts";
import { k0sSupportsRegistryConfig } from "../../render/outbound/render-registries.ts";
import { selectNodeAddresses } from "../machine/addresses.ts";
import { ipRangesOverlap, isSameIpAddress } from "../../config/values/ip.ts";
import { findDefaultRoute, listGlobalAddresses, listUplinks } from "../machine/facts.ts";
import { splitEndpoint } from "../../wireguard/endpoints.ts";
import { WIREGUARD_DEFAULT_MTU } from "../../wireguard/peers.ts";
import { lintProviderPrefix, lintRequestedAddresses } from "../machine/address-lint.ts";
import { lintHa } from "./ha-lint.ts";
import type { NetworkConflictProbeResults } from "./probe-model.ts";

export interface BootstrapLintInput {
  readonly document: Document;
  readonly facts: MachineFacts;
  readonly probes: NetworkConflictProbeResults;
  /** True if an earlier first-boot attempt on this node reached the k0s steps. */
  readonly hasK0sRecord: boolean;
  readonly isRestore?: boolean;
}

const MIB = 1024 * 1024;

export function lintBootstrap(input: BootstrapLintInput): readonly Finding[] {
  const { document, facts } = input;
  return [
    ...lintMachine(input),
    ...lintOldK0sData(input),
    ...lintRanges(document, facts),
    ...lintOverlayAllowedIps(document, facts, input.probes),
    ...lintOverlayMtu(document, facts),
    ...lintOverlayNames(document, facts),
    ...lintRequestedAddresses(document, facts),
    ...lintProviderPrefix(document, facts),
    ...lintHa(input),
    ...lintLease(document, facts),
  ];
}

function lintMachine({ document, facts, isRestore }: BootstrapLintInput): Finding[] {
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
    const message = `the document requires k0s '${version}', but this image contains ${found ?? ""}`;
    // A restore has its own version rules, and a backup's document names the k0s of an earlier day.
    findings.push(
      isRestore === true
        ? warning("k0s-version", "kubernetes.version", message, "remove the field after the restore")
        : error(
            "k0s-version",
            "kubernetes.version",
            message,
            "boot an image that contains that version, or remove the field",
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
          "change this machine's network; only a new cluster can take another range, not one that is restored or joined",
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
