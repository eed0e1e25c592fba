/** Renders the document of each machine in a cluster file. The same file and facts always give the same text. */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Document } from "../document.ts";
import { cidrContains, parseCidr, parseIp } from "../values/ip.ts";
import { clusterFileMessages } from "../messages/cluster-file.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { documentSchema } from "../schema/root.ts";
import { decodeYamlDocument } from "../yaml/yaml.ts";
import {
  areMembersKnown,
  hasFirewall,
  hasOwnFirewallMembers,
  listMachineSourceAddresses,
  withDefaultFirewall,
} from "./firewall.ts";
import { completeDocument, hasAutoUnicastPeers } from "./generate.ts";
import { assignMeshAddresses, findMeshAddress, findMeshInterface } from "./mesh.ts";
import { getMachineEndpoint, isControllerMachine } from "./model.ts";
import type { ClusterFile, ClusterMachine, ClusterMesh, MachineEntry } from "./model.ts";
import { getTree, getTreeValue, type MapTree, readTree, toTree, type Tree } from "./tree.ts";
import { formatWrittenDocument, writeTree } from "./write.ts";
import type { InheritablePath, InheritedSettings } from "../inherited.ts";
import { withoutDefaultWorkerBackup } from "./worker-backup.ts";

export { JOIN_TOKEN_SECRET, VRRP_SECRET } from "./generate.ts";

export interface MachineFacts {
  /** Where the machine was found, without a port. The default is the host of its `address`. */
  readonly host?: string | undefined;
  /** An IP address without a prefix length. */
  readonly meshAddress?: string | undefined;
  readonly meshPublicKey?: string | undefined;
  /** True if its last document had a `join` block. It then joins, even if it has taken over the founder's name. */
  readonly hasJoin?: boolean | undefined;
  /** The unredacted document that the node has already. One without a role is ignored. */
  readonly currentDocument?: string | undefined;
  readonly inherited?: InheritedSettings | undefined;
}

export interface ClusterFacts {
  /** The machine that creates or created the cluster. If it has left the file, every machine joins. */
  readonly founder: string | undefined;
  /** The facts by machine name. Include the machines that left the file, to keep their mesh addresses reserved. */
  readonly machines: ReadonlyMap<string, MachineFacts>;
  /** True if nobody has looked for the machines, so that those with only a MAC address may have no `host` yet. */
  readonly isOffline?: boolean;
}

export interface RenderedMachine {
  readonly machine: ClusterMachine;
  readonly text: string;
  /** The machines that are missing from this one's mesh peers, because their public keys are not known. */
  readonly omittedPeers: readonly string[];
  /** The machines that are missing from this one's firewall members, because their addresses are not known. */
  readonly omittedMembers: readonly string[];
  /** True if the document has no `join` block. */
  readonly isFounder: boolean;
  readonly meshAddress?: string;
}

/** Returns the documents in the order of the file. */
export function renderMachineDocuments(
  cluster: ClusterFile,
  facts: ClusterFacts,
): Result<readonly RenderedMachine[], AppError> {
  const { mesh, machines } = cluster;
  const current = new Map(
    machines.map(({ name }) => [name, readCurrentTree(facts.machines.get(name)?.currentDocument)]),
  );
  const known = [...facts.machines].flatMap(([name, { meshAddress }]) => {
    const address = (mesh && findMeshAddress(current.get(name), mesh)) ?? meshAddress;
    return address === undefined ? [] : [[name, address] as const];
  });
  const addresses = assignMeshAddresses(cluster, new Map(known));
  if (!addresses.ok) return addresses;
  const hosts = new Map(
    machines.map((one) => [one.name, facts.machines.get(one.name)?.host ?? getMachineEndpoint(one)?.host]),
  );
  const hostOf = ({ name }: MachineEntry): string | undefined => hosts.get(name);
  const byName = machines.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const controllers = byName.filter(isControllerMachine);
  const peers = (mesh === undefined ? [] : byName).map((machine) => {
    const { name } = machine;
    const peer = {
      host: hostOf(machine),
      address: addresses.value.get(name),
      publicKey: facts.machines.get(name)?.meshPublicKey,
    };
    return { name, tree: mesh && buildMeshPeer(mesh, machine, peer) };
  });
  // If any node has a document, the cluster exists, and no new machine may create a second one.
  const isNewCluster = [...current.values()].every((document) => document === undefined);
  const founder = facts.founder ?? (isNewCluster ? chooseDefaultFounder(machines) : undefined);
  // A running cluster keeps its choice, because the file may not list all of its members.
  const isFirewallDefault = isNewCluster
    ? areMembersKnown(cluster)
    : machines.some(
        ({ name, fields }) => !fields.entries.has("firewall") && hasFirewall({ fields: current.get(name) }),
      );
  const inherited = new Map([...facts.machines].map(([name, each]) => [name, each.inherited ?? {}]));
  const inherits = (path: InheritablePath) => (machine: MachineEntry) =>
    inherited.get(machine.name)?.[path] !== undefined;
  const withDefaults = (machine: ClusterMachine): ClusterMachine =>
    isFirewallDefault && !inherits("firewall")(machine) ? withDefaultFirewall(machine) : machine;
  const withInheritedBackup = (machine: ClusterMachine): ClusterMachine =>
    [machine, ...controllers].some(inherits("backup.volumes")) ? withoutDefaultWorkerBackup(machine) : machine;
  const members = machines.map(withDefaults).some(hasFirewall) ? byName : [];
  const sources = new Map(members.map((machine) => [machine, listMachineSourceAddresses(machine, hostOf(machine))]));
  const memberAddresses = [...sources.values()].flat();
  const unknown = machines.length > 1 ? members.filter((machine) => sources.get(machine)?.length === 0) : [];
  // A document that joins a cluster is invalid without any members.
  const mayOmit = facts.isOffline === true && memberAddresses.length > 0;
  const unaddressed = unknown.find((machine) => !mayOmit || hostOf(machine) !== undefined);
  const rendered: RenderedMachine[] = [];
  for (const machine of machines) {
    // On a mesh, the default firewall admits the members by their overlay addresses.
    const needsMembers = hasFirewall(mesh ? machine : withDefaults(machine)) && !hasOwnFirewallMembers(machine);
    if (unaddressed !== undefined && needsMembers) {
      const problem = clusterFileMessages.membersNeedIp(unaddressed.name);
      return failAtAddress("firewall-members", { machine, other: unaddressed, problem, file: cluster.file });
    }
    const unicastPeers = listUnicastPeers(machine, controllers, hostOf, cluster.file);
    if (!unicastPeers.ok) return unicastPeers;
    const others = peers.filter(({ name }) => name !== machine.name);
    const meshAddress = addresses.value.get(machine.name);
    const document = completeDocument(withInheritedBackup(withDefaults(machine)), {
      isFounder:
        machine.name === founder && isControllerMachine(machine) && facts.machines.get(founder)?.hasJoin !== true,
      current: current.get(machine.name),
      unicastPeers: unicastPeers.value,
      memberAddresses,
      mesh: mesh && {
        settings: mesh,
        address: `${meshAddress}/${mesh.network.split("/")[1]}`,
        peers: others.flatMap(({ tree }) => tree ?? []),
      },
    });
    rendered.push({
      machine,
      text: formatWrittenDocument(writeTree(document)),
      omittedPeers: others.filter(({ tree }) => tree === undefined).map(({ name }) => name),
      omittedMembers: needsMembers ? unknown.flatMap((other) => (other === machine ? [] : other.name)) : [],
      isFounder: getTree(document, "join") === undefined,
      ...(meshAddress === undefined ? {} : { meshAddress }),
    });
  }
  return ok(rendered);
}

/** Returns the machine that creates a new cluster: the first controller that has no `join` block of its own. */
export const chooseDefaultFounder = (machines: readonly MachineEntry[]): string | undefined =>
  machines.find((machine) => isControllerMachine(machine) && !machine.hasOwnJoin)?.name;

/** Returns a parsed document's address in this file's mesh. */
export function findDocumentMeshAddress(
  { mesh }: Pick<ClusterFile, "mesh">,
  { wireguard }: Document,
): string | undefined {
  return (
    mesh && findMeshAddress(toTree({ wireguard: wireguard.map(({ name, address }) => ({ name, address })) }), mesh)
  );
}

function readCurrentTree(text: string | undefined): MapTree | undefined {
  if (
    text === undefined ||
    typeof decodeYamlDocument(text, Object.keys(documentSchema.shape)).root?.["role"] !== "string"
  )
    return undefined;
  const tree = readTree(text);
  return tree.kind === "map" ? tree : undefined;
}

function buildMeshPeer(
  mesh: ClusterMesh,
  machine: MachineEntry,
  { host, address, publicKey }: Readonly<Record<"host" | "address" | "publicKey", string | undefined>>,
): Tree | undefined {
  if (publicKey === undefined) return undefined;
  const port = Number(getTreeValue(findMeshInterface(machine.fields, mesh), "listenPort") ?? mesh.listenPort);
  const [ip, range] = [parseIp(host ?? ""), parseCidr(mesh.network)];
  // A tunnel cannot be reached through itself.
  const isReachable = host !== undefined && port !== 0 && !(ip && range && cidrContains(range, ip));
  return toTree({
    publicKey,
    endpoint: isReachable ? formatNodeAddress({ host, port }) : undefined,
    allowedIPs: [`${address}/32`],
    persistentKeepalive: mesh.persistentKeepalive,
  });
}

function listUnicastPeers(
  machine: MachineEntry,
  controllers: readonly ClusterMachine[],
  hostOf: (machine: MachineEntry) => string | undefined,
  file: string | undefined,
): Result<readonly string[], AppError> {
  const others = hasAutoUnicastPeers(machine) ? controllers.filter((other) => other !== machine) : [];
  const unknown = others.find((other) => parseIp(hostOf(other) ?? "") === undefined);
  if (unknown === undefined) return ok(others.flatMap((other) => hostOf(other) ?? []));
  const problem = clusterFileMessages.autoPeersNeedIp(unknown.name);
  return failAtAddress("unicast-peers", { machine, other: unknown, problem, file });
}

interface AddressProblem {
  /** The machine whose document cannot be rendered. */
  readonly machine: MachineEntry;
  /** The machine whose address is the cause. */
  readonly other: ClusterMachine;
  readonly problem: ValidationProblem;
  readonly file: string | undefined;
}

function failAtAddress(code: ErrorCode, { machine, other, problem, file }: AddressProblem): Result<never, AppError> {
  const finding = formatFinding({
    ...problem,
    severity: "error",
    path: `machines[${other.index}].address`,
    ...(file && { file }),
    ...other.position,
  });
  return fail(code, `failed to render the document of ${machine.name}`, { details: finding.split("\n") });
}
