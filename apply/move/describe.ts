/** Describes what an operator will notice of an address change, and what is left for them to do. */
import type { ApplyAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { getVirtualIp, overlayNodeAddress } from "../../k0s/addresses.ts";
import { type AddressMove, controllerEndpointOf } from "./plan.ts";
import { usesCni } from "../../k0s/pod-network.ts";

/** If the whole cluster moves, cctl takes care of everything that concerns the other nodes. */
export function describeAddressMove(document: Document, move: AddressMove, isWithCluster = false): readonly string[] {
  const { to, isLeased, addresses } = move;
  const isOnOverlay = overlayNodeAddress(document) !== undefined;
  const own = [
    `the node's ${isOnOverlay ? "VRRP" : "cluster"} address becomes ${to}, and k0s does not start without that address`,
    ...(isLeased ? [`${to} is a DHCP lease: reserve it on the DHCP server`] : []),
  ];
  if (isWithCluster) return own;
  return [
    ...own,
    ...(document.role === "worker" ? [] : describeEndpoint(document, move)),
    ...(document.firewall === undefined || document.role === "single"
      ? []
      : [`the other nodes must have ${to} in firewall.members before the move`]),
    ...(addresses.unicastSourceIp === undefined || document.ha.unicastPeers.length === 0
      ? []
      : [
          `two controllers may hold the virtual IP until the others have ${to} in ha.unicastPeers (\`cctl cluster vrrp-peers\`)`,
        ]),
    ...(move.needsReboot !== true
      ? []
      : ["running pods, including the CNI's, keep using the old node address until the node reboots"]),
    ...(document.role === "controller" || document.role === "single" || isOnOverlay || !usesCni(document, "kuberouter")
      ? []
      : ["kube-router on the other nodes takes up to five minutes to route to this node's pods again"]),
  ];
}

function describeEndpoint(document: Document, { to, otherControllers = [] }: AddressMove): readonly string[] {
  if (getVirtualIp(document.ha) !== undefined) return [];
  const endpoint = controllerEndpointOf(document);
  if (endpoint === undefined) {
    return [
      "kubeconfigs, join tokens and workers that use another address stop working; get a new kubeconfig with `cctl kubeconfig ADDR`",
    ];
  }
  const verb = otherControllers.length === 0 ? "point" : "also lead";
  return [`${endpoint} must ${verb} to ${to}; until then, workers and kubeconfigs cannot reach this controller`];
}

export const summarizeAddressMove = (
  { from, to, isHeld, hasPeerAddress, otherControllers = [], needsReboot }: AddressMove,
  hostname: string,
): NonNullable<ApplyAnswer["move"]> => ({
  to,
  ...(from === undefined ? {} : { from }),
  ...(otherControllers.length === 0 ? {} : { otherControllers }),
  ...(needsReboot === true ? { needsReboot } : {}),
  ...(hasPeerAddress ? { etcdMember: hostname } : {}),
  ...(isHeld ? { stopped: true } : {}),
});
