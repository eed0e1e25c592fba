/**
 * Adds the fields that cctl generates to a machine's merged fields. For each of them the file comes first, then the
 * document that the node already has, then the default.
 */
import { secretFilePath } from "../secrets/secret-files.ts";
import { withFirewallMembers } from "./firewall.ts";
import { findMeshAddress, findMeshInterface } from "./mesh.ts";
import type { ClusterMesh, MachineEntry } from "./model.ts";
import { EMPTY_MAP, getTree, getTreeItems, getTreeValue, toTree, withTree, type MapTree, type Tree } from "./tree.ts";
import { isHaEnabled } from "../schema/service.ts";

/** The names of the files in the node's secrets directory that cctl provides. */
export const JOIN_TOKEN_SECRET = "join-token";
export const VRRP_SECRET = "vrrp";

/** A joining machine waits as long as a document allows, because the founder may still be installing. */
const JOIN = toTree({ tokenFrom: { file: secretFilePath(JOIN_TOKEN_SECRET), waitFor: "1h" } });
const VRRP_SOURCE = toTree({ file: secretFilePath(VRRP_SECRET) });
const KEY_SOURCES = ["privateKey", "privateKeyFrom", "generateKey"];

export interface GeneratedValues {
  readonly isFounder: boolean;
  /** The document of a node that has one already. */
  readonly current?: MapTree | undefined;
  /** The value of `ha.unicastPeers: auto`. */
  readonly unicastPeers: readonly string[];
  /** The addresses of all machines, for `firewall.members`. */
  readonly memberAddresses: readonly string[];
  readonly mesh?: MeshValues | undefined;
}

interface MeshValues {
  readonly settings: ClusterMesh;
  /** The machine's address, with the prefix length. */
  readonly address: string;
  readonly peers: readonly Tree[];
}

export const hasAutoUnicastPeers = ({ fields }: MachineEntry): boolean =>
  getTreeValue(fields, "ha", "unicastPeers") === "auto";

export function completeDocument(machine: MachineEntry, values: GeneratedValues): MapTree {
  const { fields, role, name, index } = machine;
  const roleFirst = new Map([
    ["role", toTree(role, ["machines", index, "role"])],
    ...withTree(fields, ["role"], undefined).entries,
  ]);
  let document = withTree(
    { ...fields, entries: roleFirst },
    ["node", "name"],
    toTree(name, ["machines", index, "name"]),
  );
  document = withTree(document, ["join"], chooseJoin(machine, values));
  if (isHaEnabled(getTreeValue(fields, "ha"))) document = withVrrpPassword(document, values.current);
  if (hasAutoUnicastPeers(machine)) {
    const { origin } = getTree(fields, "ha", "unicastPeers") ?? {};
    document = withTree(document, ["ha", "unicastPeers"], toTree(values.unicastPeers, origin));
  }
  document = withFirewallMembers(document, values.memberAddresses);
  return values.mesh === undefined ? document : withMesh(document, values.mesh, values.current);
}

function chooseJoin(
  { role, fields, hasOwnJoin }: MachineEntry,
  { isFounder, current }: GeneratedValues,
): Tree | undefined {
  // A join block that is shared with other machines is not meant for the one that creates the cluster.
  const createsCluster = current === undefined ? isFounder : getTree(current, "join") === undefined;
  if ((createsCluster || role === "single") && !hasOwnJoin) return undefined;
  return getTree(fields, "join") ?? getTree(current, "join") ?? JOIN;
}

function withVrrpPassword(document: MapTree, current: MapTree | undefined): MapTree {
  const findField = (tree: Tree | undefined): string | undefined =>
    ["authPass", "authPassFrom"].find((field) => getTree(tree, "ha", field) !== undefined);
  if (findField(document) !== undefined) return document;
  const field = findField(current) ?? "authPassFrom";
  return withTree(document, ["ha", field], getTree(current, "ha", field) ?? VRRP_SOURCE);
}

function withMesh(document: MapTree, { settings, address, peers }: MeshValues, current: MapTree | undefined): MapTree {
  const list = getTree(document, "wireguard");
  if (list !== undefined && list.kind !== "list") return document;
  const [written, running] = [findMeshInterface(document, settings), findMeshInterface(current, settings)];
  const isSameAddress = findMeshAddress(current, settings) === address.split("/")[0];
  const keyHolder = [written, running].find((entry) =>
    KEY_SOURCES.some((field) => Boolean(getTreeValue(entry, field))),
  );
  const generated: (readonly [string, Tree | undefined])[] = [
    ["name", toTree(settings.interface, ["mesh", "interface"])],
    ["address", isSameAddress ? getTree(running, "address") : toTree(address, ["mesh", "network"])],
    ["listenPort", toTree(settings.listenPort, ["mesh", "listenPort"])],
    ["mtu", settings.mtu === undefined ? undefined : toTree(settings.mtu, ["mesh", "mtu"])],
    ["nodeAddress", toTree(true, ["mesh"])],
    ...KEY_SOURCES.map((field) => [field, getTree(keyHolder, field)] as const),
    ...(keyHolder === undefined ? [["generateKey", toTree(true, ["mesh"])] as const] : []),
  ];
  const entries = new Map([
    ...generated.flatMap(([key, value]) => (value === undefined ? [] : [[key, value] as const])),
    ...listSetFields(written),
  ]);
  const writtenPeers = getTree(written, "peers");
  if (writtenPeers === undefined || writtenPeers.kind === "list") {
    const items = mergePeers(peers, getTreeItems(writtenPeers), getTreeItems(getTree(running, "peers")));
    entries.set("peers", { kind: "list", items, origin: writtenPeers?.origin });
  }
  const entry: MapTree = { kind: "map", entries, origin: written?.origin ?? ["mesh"] };
  const others = getTreeItems(list);
  const items = written === undefined ? [...others, entry] : others.map((each) => (each === written ? entry : each));
  return withTree(document, ["wireguard"], { kind: "list", items, origin: list?.origin });
}

const listSetFields = (map: MapTree = EMPTY_MAP): readonly (readonly [string, Tree])[] =>
  [...map.entries].filter(([key]) => getTree(map, key) !== undefined);

/**
 * A peer in the file overrides the fields of the generated peer with its public key, and is added if there is none. A
 * generated peer keeps the preshared key that the node has for it, and its endpoint if no other is known.
 */
export function mergePeers(
  generated: readonly Tree[],
  written: readonly Tree[],
  running: readonly Tree[],
): readonly Tree[] {
  if (written.length + running.length === 0) return generated;
  const keyOf = (peer: Tree): unknown => getTreeValue(peer, "publicKey");
  const byKey = (peers: readonly Tree[]) => new Map(peers.map((peer) => [keyOf(peer), peer]));
  const [inFile, onNode, inMesh] = [byKey(written.toReversed()), byKey(running), byKey(generated)];
  const merged = generated.map((peer): Tree => {
    const [own, old] = [inFile.get(keyOf(peer)), onNode.get(keyOf(peer))];
    if (peer.kind !== "map") return peer;
    const entries = new Map([...peer.entries, ...(own?.kind === "map" ? own.entries : [])]);
    const hasKey = entries.has("presharedKey") || entries.has("presharedKeyFrom");
    for (const field of ["endpoint", ...(hasKey ? [] : ["presharedKey", "presharedKeyFrom"])]) {
      const kept = getTree(old, field);
      if (kept !== undefined && !entries.has(field)) entries.set(field, kept);
    }
    return { ...peer, entries };
  });
  // A second entry for the same key stays in the list, so that validation reports it.
  return [...merged, ...written.filter((peer) => !inMesh.has(keyOf(peer)) || inFile.get(keyOf(peer)) !== peer)];
}
