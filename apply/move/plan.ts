/** Which address a node moves to, and what speaks against it before anybody is asked. Pure. */
import type { Document } from "../../config/document.ts";
import { parseIp } from "../../config/ip.ts";
import type { FieldChange } from "../../api/wire.ts";
import { isDualStack, overlayAddress } from "../../k0s/addresses.ts";
import { valueAt } from "../../k0s/merge.ts";
import type { RecordedAddresses } from "../../lib/core/addresses.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import {
  addressesAt,
  familyOf,
  isSameAddress,
  rangesOverlap,
  recordAddresses,
} from "../../provision/machine/addresses.ts";
import { globalAddresses, type LinkAddress, type Network, siteLinks } from "../../provision/machine/facts.ts";
import { foreseeNetwork } from "../../provision/network/foresee.ts";
import { chosenByK0s } from "../../provision/network/lint.ts";
import { isSame } from "../canonical.ts";
import { mayBeSeveral } from "../cluster-content.ts";

export interface Move {
  /** By which the cluster knows the node: the recorded one, or that which k0s would choose now. */
  readonly from: string | undefined;
  readonly to: string;
  /** What is recorded with it. */
  readonly addresses: RecordedAddresses;
  /** A recorded address is on no interface, so that k0s is not started before the move, nor after its undo. */
  readonly isHeld: boolean;
  readonly isLeased: boolean;
  /** Other controllers could join, and would look for it where etcd says. */
  readonly hasPeerAddress: boolean;
  /** The unit of k0s with the new `--node-ip`, before and after; it is rendered from no document. */
  readonly unit?: { readonly old: string; readonly file: RenderedFile };
}

export interface MoveInput {
  readonly running: Document;
  readonly proposal: Document;
  readonly recorded: RecordedAddresses;
  readonly network: Network;
  /** Default: the recorded one while it stays, and otherwise the one that a first boot would take. */
  readonly address?: string | undefined;
}

export const CANNOT_MOVE = "cannot-move";
export const BY_RESTORE = "make a backup, reset the node, and restore onto it with --config";
export const BY_JOINING = "reset it, which keeps its data disks, and let it join at the new address";

const cannot = (message: string, hint: string): Result<never, AppError> => fail(CANNOT_MOVE, message, { hint });

const findIn = (addresses: readonly LinkAddress[], wanted: string | undefined): LinkAddress | undefined =>
  addresses.find(({ address }) => wanted !== undefined && isSameAddress(address, wanted));

export const isOnMachine = ({ links }: Network, wanted: string | undefined): boolean =>
  links.some(({ addresses }) => findIn(addresses, wanted) !== undefined);

/** Undefined: all that is recorded stays as it is. */
export function planMove(input: MoveInput): Result<Move | undefined, AppError> {
  const { running, proposal, recorded, network } = input;
  const bound = objectionToDocument(running);
  if (bound !== undefined) return bound;
  const foreseen = foreseeNetwork(proposal, withoutFixed(running, network));
  const offered = siteLinks(proposal, foreseen).flatMap((link) => globalAddresses(link));
  const wanted =
    input.address ??
    findIn(offered, recorded.nodeIp)?.address ??
    recordAddresses(proposal, foreseen).nodeIp ??
    chosenByK0s(foreseen);
  const target = findIn(offered, wanted);
  if (target === undefined) {
    const has = offered.map(({ address }) => address).join(", ") || "none that is known beforehand";
    return cannot(
      `${wanted === undefined ? "these links do not say which address is the node's" : `these links do not give the node ${wanted}`}; it would have ${has}`,
      "name one with --address; a lease has to be there first, so apply dhcp4 beside the old address, and move then",
    );
  }
  const to = target.address;
  const addresses = addressesAt(proposal, foreseen, to);
  if (isSame(addresses, recorded)) return ok(undefined);
  const from = recorded.nodeIp ?? chosenByK0s(network);
  const isHeld = Object.values(recorded).some((address) => !isOnMachine(network, address));
  const move = { from, to, addresses, isHeld, isLeased: target.isDynamic, hasPeerAddress: mayBeSeveral(running) };
  return objectionToAddress(running, move) ?? ok(move);
}

/** What the running document has fixed stays only where the proposal names it again. */
function withoutFixed({ links: entries = [] }: Document, { links, routes }: Network): Network {
  const fixed = entries.flatMap(({ addresses }) => addresses.map((cidr) => cidr.split("/")[0] ?? cidr));
  const stays = ({ address }: LinkAddress): boolean => !fixed.some((one) => isSameAddress(one, address));
  return { links: links.map((link) => ({ ...link, addresses: link.addresses.filter(stays) })), routes };
}

function objectionToDocument(document: Document): Result<never, AppError> | undefined {
  const overlay = overlayAddress(document);
  if (overlay !== undefined) {
    return cannot(
      `the cluster knows this node by ${overlay} of its overlay, which stays`,
      "its links change with `cctl apply --confirm-within`",
    );
  }
  if (document.ha.enabled && document.role !== "worker") {
    return cannot(
      "this controller shares an address, which lives beside its own",
      `${BY_JOINING}; if it is alone, ${BY_RESTORE}`,
    );
  }
  const patched = ["spec.api.address", "spec.storage.etcd.peerAddress"].find(
    (path) => valueAt(document.k0s.patch, path.split(".")) !== undefined,
  );
  if (patched === undefined || document.role === "worker") return undefined;
  return cannot(`k0s.patch sets ${patched}, which would not follow`, "take it out first: cctl apply --own-patch");
}

function objectionToAddress(document: Document, { from, to, addresses }: Move): Result<never, AppError> | undefined {
  if (from !== undefined && familyOf(from) !== familyOf(to)) {
    return cannot(`${to} is of another family than ${from}`, `name an IPv${familyOf(from)} address with --address`);
  }
  if (isDualStack(document) && addresses.secondNodeIp === undefined) {
    return cannot(`the link of ${to} has no address of the other family, which the kubelet needs`, "give it one");
  }
  const range = (["podCIDR", "serviceCIDR"] as const).find((field) => rangesOverlap(document.network[field], to));
  if (range !== undefined) return cannot(`${to} lies in network.${range}`, "choose an address outside it");
  const endpoint = endpointOf(document);
  const isEndpoint = from !== undefined && parseIp(endpoint ?? "") !== undefined && isSameAddress(endpoint ?? "", from);
  if (!isEndpoint || isSameAddress(from, to)) return undefined;
  return cannot(`${from} is cluster.endpoint, which can't change`, BY_RESTORE);
}

/** What workers and kubeconfigs call a controller by, where that is not simply its address. */
export function endpointOf({ role, cluster, k0s }: Document): string | undefined {
  if (role === "worker") return undefined;
  const patched = valueAt(k0s.patch, ["spec", "api", "externalAddress"]);
  return typeof patched === "string" && patched !== "" ? patched : cluster.endpoint;
}

/** No document has it, but it is what makes the plan one that waits to be confirmed. */
export const addressChange = ({ from, to }: Move): FieldChange => ({
  path: "address",
  class: "guarded",
  ...(from === undefined || isSameAddress(from, to) ? {} : { old: from }),
  new: to,
});

export function describeMove(document: Document, { to, isLeased }: Move): readonly string[] {
  const endpoint = endpointOf(document);
  const ofController =
    endpoint === undefined
      ? "kubeconfigs, join tokens and workers that name another address lead nowhere: `cctl kubeconfig` makes a new one"
      : `${endpoint} has to lead to ${to}: until then workers and kubeconfigs do not reach this controller`;
  return [
    `the cluster knows this node by ${to} from then on, and k0s is not started without it`,
    ...(isLeased ? [`${to} is leased: reserve it in the DHCP server`] : []),
    ...(document.role === "worker" ? [] : [ofController]),
    ...(document.role === "controller"
      ? []
      : ["pods that run, those of the CNI too, keep the address that they read at their start: reboot afterwards"]),
  ];
}
