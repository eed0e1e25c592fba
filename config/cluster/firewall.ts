/** Works out `firewall.members` for the machines of a cluster file. */
import { isInAnyRange, isLoopback, normalizeIp, parseIp } from "../values/ip.ts";
import { listNodeAddressRanges } from "../kubernetes/node-addresses.ts";
import {
  type ClusterFile,
  type ClusterMachine,
  type MachineEntry,
  getMachineEndpoint,
  isControllerMachine,
  listLinkAddresses,
} from "./model.ts";
import { EMPTY_MAP, getTree, getTreeItems, getTreeValue, type MapTree, toTree, withTree } from "./tree.ts";
import { getValueAtPath } from "../path.ts";

const MEMBERS = ["firewall", "members"];

export const hasFirewall = ({ fields }: { readonly fields: MapTree | undefined }): boolean =>
  getTree(fields, "firewall") !== undefined && getTreeValue(fields, "firewall", "enabled") !== false;

/** Returns true if the file tells from where all machines connect, so that a firewall cannot cut one off. */
export function areMembersKnown({ mesh, machines }: ClusterFile): boolean {
  const controllers = machines.filter(isControllerMachine);
  if (controllers[0] === undefined) return false;
  // A forwarded port hides the address that the next machine's firewall would need.
  const ip = parseIp(getMachineEndpoint(controllers[0])?.host ?? "");
  if (machines.length === 1 && (ip === undefined || !isLoopback(ip))) return true;
  const { cluster, ha, k0s } = controllers[0].settings;
  const sources = machines.map((machine) => listMachineSourceAddresses(machine, getMachineEndpoint(machine)?.host));
  // Any other endpoint of several controllers is a load balancer, which connects from addresses of its own.
  const ownRanges = [...sources.flat(), ...(mesh === undefined ? [] : [mesh.network])];
  if (controllers.length > 1 && !ha.enabled && !isInAnyRange(ownRanges, cluster.endpoint ?? "")) return false;
  const isDualStack = getValueAtPath(k0s.patch, ["spec", "network", "dualStack", "enabled"]) === true;
  const isKnown = (own: readonly string[]) => (isDualStack ? own.some((each) => each.includes(":")) : own.length > 0);
  return mesh !== undefined || sources.every(isKnown);
}

/** A single node needs no block, because it has no members and turns its firewall on by itself. */
export const withDefaultFirewall = <M extends MachineEntry>(machine: M): M =>
  machine.role === "single" || machine.fields.entries.has("firewall")
    ? machine
    : { ...machine, fields: withTree(machine.fields, ["firewall"], EMPTY_MAP) };

export const hasOwnFirewallMembers = ({ fields }: MachineEntry): boolean =>
  getTreeItems(getTree(fields, ...MEMBERS)).length > 0;

/**
 * Lists the addresses that a machine may connect from: the one at which cctl reaches it, the static addresses of its
 * links, and its address for Kubernetes. A loopback address is the local end of a tunnel, and not the machine's.
 */
export function listMachineSourceAddresses(machine: ClusterMachine, host: string | undefined): readonly string[] {
  const staticAddresses = listLinkAddresses(machine).map(
    (address) => String(getTreeValue(address)).split("/")[0] ?? "",
  );
  const known = [host ?? "", ...staticAddresses].flatMap((text) => {
    const ip = parseIp(text);
    return ip === undefined || isLoopback(ip) ? [] : normalizeIp(text);
  });
  return [...known, ...listLeasedRanges(machine, known)];
}

/** Lists the entries of `node.addresses` in which the machine may have an address that the file does not give. */
const listLeasedRanges = ({ settings }: ClusterMachine, known: readonly string[]): readonly string[] =>
  ([4, 6] as const).flatMap((family) => {
    const ranges = listNodeAddressRanges(settings, family);
    const matched = ranges.findIndex((range) => known.some((address) => isInAnyRange([range], address)));
    return matched === -1 ? ranges : ranges.slice(0, matched);
  });

/** Adds the addresses that the file's own `members` do not cover. An invalid block is left for validation to report. */
export function withFirewallMembers(document: MapTree, addresses: readonly string[]): MapTree {
  const [block, written] = [getTree(document, "firewall"), getTree(document, ...MEMBERS)];
  if (getTreeValue(block, "enabled") === false) return document;
  if (block?.kind !== "map" || (written !== undefined && written.kind !== "list")) return document;
  const ranges = getTreeItems(written).map((item) => String(getTreeValue(item)));
  const added = [...new Set(addresses)].filter(
    (address) => !ranges.includes(address) && !isInAnyRange(ranges, address),
  );
  if (added.length === 0) return document;
  const origin = written?.origin ?? block.origin;
  const items = [...getTreeItems(written), ...added.map((address) => toTree(address, origin))];
  return withTree(document, MEMBERS, { kind: "list", items, origin });
}
