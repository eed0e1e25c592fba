/** Derives kube-router's settings on a WireGuard overlay, where it sends pod packets through IP-in-IP tunnels. */
import type { Document } from "../config/document.ts";
import { getValueAtPath } from "../config/path.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { isDualStack } from "./addresses.ts";
import { k0sUnitNameOf } from "./argv.ts";
import { k0sUnitFilePath } from "./paths.ts";

export const POD_MTU_DROP_IN_NAME = "60-corium-pod-mtu.conf";

const CNI_CONFIG_PATH = "/etc/cni/net.d/10-kuberouter.conflist";
const DEFAULT_WIREGUARD_MTU = 1420;
const MIN_IPV6_MTU = 1280;
/** An IPv6 tunnel adds its header of 40 bytes and an option that limits nested encapsulation. */
const TUNNEL_BYTES = { ipv4: 20, ipv6: 48 } as const;

/** Returns the MTU of the overlay that provides the node address, if there is one. */
export function findNodeOverlayMtu({ wireguard }: Document): number | undefined {
  const overlay = wireguard.find((link) => link.nodeAddress);
  return overlay && (overlay.mtu ?? DEFAULT_WIREGUARD_MTU);
}

/** kube-router's own detection copies the overlay's MTU, and subtracts nothing for the tunnel. */
export const computeKubeRouterPodMtu = (document: Document, overlayMtu: number): number =>
  isDualStack(document) ? Math.max(overlayMtu - TUNNEL_BYTES.ipv6, MIN_IPV6_MTU) : overlayMtu - TUNNEL_BYTES.ipv4;

/** Returns true if this is the cluster's CNI. The worker of a cluster file may have it only in `k0s.patch`. */
export const usesCni = ({ k0s, network }: Document, cni: Document["network"]["cni"]): boolean =>
  (getValueAtPath(k0s.patch, ["spec", "network", "provider"]) ?? network.cni) === cni;

export const runsKubeRouter = (document: Document): boolean =>
  document.role !== undefined && document.role !== "controller" && usesCni(document, "kuberouter");

/**
 * Renders a drop-in that corrects an MTU which kube-router has detected. k0s installs the CNI configuration only on a
 * node that has none, so the MTU in k0s.yaml never reaches an existing node. The command needs no script from the image,
 * because the drop-in stays after a rollback.
 */
export function renderPodMtuDropIn(document: Document): readonly RenderedFile[] {
  const overlayMtu = findNodeOverlayMtu(document);
  if (overlayMtu === undefined || !runsKubeRouter(document)) return [];
  const edit = `/mtu/s/:${overlayMtu},/:${computeKubeRouterPodMtu(document, overlayMtu)},/`;
  const command = `if grep -qs mtu.:${overlayMtu}, ${CNI_CONFIG_PATH}; then sed -i ${edit} ${CNI_CONFIG_PATH} && sync ${CNI_CONFIG_PATH}; fi`;
  const content = `# Written by corium from the node's document.\n[Service]\nExecStartPre=-/bin/sh -c '${command}'\n`;
  return [{ path: `${k0sUnitFilePath(k0sUnitNameOf(document))}.d/${POD_MTU_DROP_IN_NAME}`, mode: 0o644, content }];
}
