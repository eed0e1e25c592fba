/** The types of a validated cluster file. docs/reference/cluster-file.md describes the format. */
import type { Finding } from "../../lib/core/finding.ts";
import { type NodeApiEndpoint, parseNodeAddress } from "../../lib/core/node-address.ts";
import type { Document, Role } from "../document.ts";
import type { TextPosition } from "../yaml/yaml.ts";
import { type MapTree, type Tree, getTree, getTreeItems, getTreeValue } from "./tree.ts";

export const MAX_CLUSTER_MACHINES = 1000;

export interface MachineEntry {
  /** The position in the file's `machines` list. */
  readonly index: number;
  readonly name: string;
  readonly role: Role;
  /** Where the machine's API is reached, as HOST or HOST:PORT. */
  readonly address?: string;
  /** The MAC address, in lower case with colons. */
  readonly mac?: string;
  /** `all`, the role's block and the machine's `document`, merged. It lacks everything that cctl generates. */
  readonly fields: MapTree;
  /** True if the machine's own `document` has a `join` block, so that the machine cannot create the cluster. */
  readonly hasOwnJoin: boolean;
  /** The mesh address without a prefix length, if the machine's `wireguard` entry in the file sets one. */
  readonly fixedMeshAddress?: string;
}

export interface ClusterMachine extends MachineEntry {
  /**
   * The machine's parsed document, for reading what the file sets. The generated fields are placeholders: `join`, the
   * mesh's address and peers, automatic unicast peers and the firewall's members. Only renderMachineDocuments gives
   * their real values.
   */
  readonly settings: Document;
  /** Where the machine's entry starts in the file. */
  readonly position: TextPosition;
  readonly deferredErrors?: readonly DeferredError[];
}

/** An error that does not apply if the machine already runs the value. */
export interface DeferredError {
  /** The finding, with its path and position in the cluster file. */
  readonly finding: Finding;
  /** The path of the value in the machine's `settings`. */
  readonly field: string;
  readonly isAddressConflict?: true;
}

export interface ClusterMesh {
  /** An IPv4 range without host bits. */
  readonly network: string;
  readonly interface: string;
  readonly listenPort: number;
  readonly mtu?: number;
  readonly persistentKeepalive?: number;
}

/** The name of the WireGuard interface that connects each machine to the hub. */
export const HUB_INTERFACE = "hub0";

export interface ClusterHub {
  readonly endpoint: string;
  readonly publicKey: string;
  /** The site's own IPv4 range, without host bits. */
  readonly network: string;
  readonly operators: readonly string[];
  readonly mtu?: number;
  readonly persistentKeepalive?: number;
}

export interface ClusterFile {
  /** The file's name in messages. */
  readonly file?: string;
  readonly name: string;
  readonly mesh?: ClusterMesh;
  readonly hub?: ClusterHub;
  readonly machines: readonly ClusterMachine[];
}

/** Returns true for every role that runs a control plane, including `single`. */
export const isControllerMachine = ({ role }: Pick<MachineEntry, "role">): boolean => role !== "worker";

/** This repeats API_PORT of api/wire.ts, which is in a higher layer. */
const DEFAULT_API_PORT = 7443;

/** Returns the host and port of a machine's API, or undefined if the file gives no address. */
export function getMachineEndpoint({ address }: Pick<MachineEntry, "address">): NodeApiEndpoint | undefined {
  const parsed = address === undefined ? undefined : parseNodeAddress(address, DEFAULT_API_PORT);
  return parsed?.ok === true ? parsed.value : undefined;
}

export const listLinkAddresses = ({ fields }: MachineEntry): readonly Tree[] =>
  getTreeItems(getTree(fields, "links")).flatMap((link) => getTreeItems(getTree(link, "addresses")));

/** Returns the virtual IP without its prefix length. */
export const findVirtualIp = (machines: readonly MachineEntry[]): string | undefined =>
  machines
    .map(({ fields }) => getTreeValue(fields, "ha", "virtualIP"))
    .find((value) => typeof value === "string")
    ?.split("/")[0];
