import type { Document, WireguardSpec } from "../config/document.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { WireguardInterfaceStep, WireguardKeyStep, WireguardStep } from "./model.ts";
import { listOverlayKeyFiles, overlayNetdevPath, renderOverlayInterface, presharedKeyPathsByPeer } from "./render.ts";

/**
 * Plans the first-boot steps for each overlay: its keys, then its interface. provision/first-boot/lint.ts checks which
 * ranges may be routed.
 */
export function planWireguard(document: Pick<Document, "role" | "wireguard">): {
  readonly steps: readonly WireguardStep[];
  readonly findings: readonly Finding[];
} {
  const steps = document.wireguard.flatMap((spec): WireguardStep[] => [keyStep(spec), interfaceStep(spec, document)]);
  return { steps, findings: document.wireguard.flatMap((spec, at) => lintMtu(spec, `wireguard[${at}]`)) };
}

const keyStep = (spec: WireguardSpec): WireguardKeyStep => ({
  kind: "wireguard:key",
  id: `wireguard:${spec.name}:key`,
  title: spec.generateKey
    ? `generate the key of overlay ${spec.name} if it has none`
    : `write the keys of overlay ${spec.name}`,
  keys: listOverlayKeyFiles(spec),
});

const interfaceStep = (spec: WireguardSpec, document: Pick<Document, "role">): WireguardInterfaceStep => ({
  kind: "wireguard:interface",
  id: `wireguard:${spec.name}`,
  title: `bring up overlay ${spec.name} with ${spec.peers.length} ${spec.peers.length === 1 ? "peer" : "peers"}`,
  name: spec.name,
  addresses: spec.address,
  netdevPath: overlayNetdevPath(spec.name),
  sharedKeyPaths: presharedKeyPathsByPeer(spec),
  files: renderOverlayInterface(spec, document.role),
  ...(spec.mtu === undefined ? {} : { mtu: spec.mtu }),
});

/**
 * Warns about an MTU above 1420. That is 1500 minus 80 bytes of overhead, the most that fits when the outer packets are
 * IPv6.
 */
function lintMtu(spec: WireguardSpec, path: string): Finding[] {
  if (spec.mtu === undefined || spec.mtu <= 1420) return [];
  return [
    {
      severity: "warning",
      code: "overlay-mtu",
      path: `${path}.mtu`,
      message: `mtu ${spec.mtu} of overlay ${spec.name} is too large for a 1500-byte uplink over IPv6`,
      hint: "remove mtu to use the default of 1420, unless every link to each peer supports jumbo frames",
    },
  ];
}
