/** Renders the documents of a cluster file's machines, completed with what the machines and the store know. */
import {
  assignHubAddresses,
  findDocumentHubAddress,
  isInHubNetwork,
  withHubTunnels,
} from "../../config/cluster/hub.ts";
import { assignMeshAddresses } from "../../config/cluster/mesh.ts";
import { type ClusterFile, type ClusterMachine, getMachineEndpoint } from "../../config/cluster/model.ts";
import { type MachineFacts, findDocumentMeshAddress, renderMachineDocuments } from "../../config/cluster/render.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { withDocumentField } from "../../config/edit/with-field.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { type Result, collectResults, ok } from "../../lib/core/result.ts";
import type { ClusterMember, NodeSnapshot } from "../engine/model.ts";
import type { MachineRecord } from "../store/cluster-record.ts";
import type { OpenRecord } from "../store/open-cluster-record.ts";
import type { PinnedNode } from "../store/pins.ts";
import type { InheritedSettings } from "../../config/inherited.ts";
import { kubeletDirectoryOf } from "../../config/kubernetes/kubelet-directory.ts";
import { hasOldDefaults, migrateOldJoinToken } from "../../config/old-defaults.ts";

interface Site {
  readonly cluster: ClusterFile;
  readonly record: Pick<OpenRecord, "get">;
}

export interface SeenMachine extends Pick<NodeSnapshot, "status" | "current"> {
  readonly machine: ClusterMachine;
  readonly pin: PinnedNode;
}

export interface RenderedDocument {
  readonly text: string;
  readonly document: Document;
  readonly facts: MachineFacts;
  /** The absent mesh peers that the document cannot keep, because the file gives their addresses to other machines. */
  readonly droppedPeers?: readonly { readonly name: string | undefined; readonly addresses: readonly string[] }[];
}

interface RenderFacts {
  readonly founder: string | undefined;
  /** The public mesh key of each machine, in the order of the machines. */
  readonly meshKeys: readonly (string | undefined)[];
  /** The machines of the file that get no document. */
  readonly skipped: readonly { readonly name: string; readonly address: string | undefined }[];
  /** The members that are skipped or are not in the file. Undefined if no controller could list the members. */
  readonly absent: readonly Pick<ClusterMember, "isController">[] | undefined;
  /** The inherited settings of the backup from which the cluster is restored. */
  readonly restored?: InheritedSettings | undefined;
  readonly leaving: readonly Pick<MachineRecord, "host" | "meshAddress" | "meshPublicKey">[];
}

export function renderClusterDocuments<M extends SeenMachine>(
  site: Site,
  machines: readonly M[],
  others: RenderFacts,
): Result<readonly (M & RenderedDocument)[], AppError> {
  const [{ cluster }, { founder, absent, skipped, meshKeys }] = [site, others];
  const addresses = assignMeshAddresses(cluster, listKnownMeshAddresses(site, machines, absent));
  if (!addresses.ok) return addresses;
  const facts = new Map<string, MachineFacts>();
  const ofCluster = predictTokenSettings(machines) ?? others.restored;
  for (const [index, one] of machines.entries()) {
    const { machine, status, current } = one;
    const host = findLanHost(site, machine.name, machine.address ?? status.keptAddress?.lease ?? one.pin.address);
    // The document of the controller that created the cluster has no join, which a worker needs.
    const isUsable = status.bootstrapped && (machine.role !== "worker" || status.role === "worker");
    facts.set(machine.name, {
      host,
      meshAddress: addresses.value.get(machine.name),
      meshPublicKey: meshKeys[index],
      currentDocument: isUsable ? current?.text : undefined,
      inherited: status.bootstrapped ? current?.inherited : ofCluster,
    });
  }
  // A skipped machine gets no key here, because the recorded one may be old. Its peers keep the entry that they have.
  for (const { name, address } of skipped) {
    facts.set(name, { host: findLanHost(site, name, address), meshAddress: addresses.value.get(name) });
  }
  const hubAddresses = assignHubAddresses(
    cluster,
    listKnownAddresses(site, machines, "hubAddress", findDocumentHubAddress),
  );
  if (!hubAddresses.ok) return hubAddresses;
  const rendered = renderMachineDocuments(withHubTunnels(cluster, hubAddresses.value), { founder, machines: facts });
  if (!rendered.ok) return rendered;
  const texts = new Map(rendered.value.map(({ machine, text }) => [machine.name, text]));
  return collectResults(
    machines.map((one) => {
      const known = { ...one, facts: facts.get(one.machine.name) ?? {} };
      const first = parseRendered(known, texts.get(one.machine.name) ?? "");
      const kept = first.ok && absent?.length !== 0 ? keepAbsentPeers(site, known, first.value, others) : first;
      return kept.ok ? ok({ ...known, ...kept.value }) : kept;
    }),
  );
}

/** Returns the inherited settings that a new machine will get with its join token. */
function predictTokenSettings(machines: readonly SeenMachine[]): InheritedSettings | undefined {
  const controller = machines.find(({ status }) => status.bootstrapped && status.role !== "worker");
  if (controller?.current === undefined) return undefined;
  const { document, inherited } = controller.current;
  return hasOldDefaults(controller.status.os.booted.version)
    ? migrateOldJoinToken(kubeletDirectoryOf(document))
    : inherited;
}

/** The machines cannot reach each other at their tunnel addresses. */
const findLanHost = ({ cluster, record }: Site, name: string, address: string | undefined): string | undefined =>
  address === undefined || isInHubNetwork(cluster.hub?.network, address)
    ? record.get().machines[name]?.host
    : getMachineEndpoint({ address })?.host;

type ParsedText = Omit<RenderedDocument, "facts">;

type KnownMachine = SeenMachine & Pick<RenderedDocument, "facts">;

function parseRendered({ machine, facts: { inherited } }: KnownMachine, text: string): Result<ParsedText, AppError> {
  const { document, findings } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
  if (document !== undefined) return ok({ text, document });
  return fail("document", `the document for ${machine.name} is invalid`, {
    details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
  });
}

/** The address in a machine's own document wins over the record, which may be missing or belong to an earlier cluster. */
function listKnownAddresses(
  { record }: Site,
  machines: readonly SeenMachine[],
  field: "meshAddress" | "hubAddress",
  findAddress: (document: Document) => string | undefined,
): Map<string, string> {
  const known = new Map<string, string>();
  for (const { machine, current } of machines) {
    const address = current && findAddress(current.document);
    if (address !== undefined) known.set(machine.name, address);
  }
  const taken = new Set(known.values());
  for (const [name, { [field]: address }] of Object.entries(record.get().machines)) {
    if (address !== undefined && !known.has(name) && !taken.has(address)) known.set(name, address);
  }
  return known;
}

function listKnownMeshAddresses(
  site: Site,
  machines: readonly SeenMachine[],
  absent: RenderFacts["absent"],
): ReadonlyMap<string, string> {
  const { cluster } = site;
  const known = listKnownAddresses(site, machines, "meshAddress", (each) => findDocumentMeshAddress(cluster, each));
  if (absent?.length === 0) return known;
  // Without a record, the address of a member that has left the file is known only from its peers.
  const peerRanges = machines.flatMap(
    (one) => findRunningMesh(cluster, one)?.peers.flatMap((peer) => peer.allowedIPs) ?? [],
  );
  for (const range of peerRanges) known.set(`peer ${range}`, range.split("/")[0] ?? "");
  return known;
}

export const findRunningMesh = ({ mesh }: Site["cluster"], { status, current }: SeenMachine) =>
  status.bootstrapped ? current?.document.wireguard.find(({ name }) => name === mesh?.interface) : undefined;

/**
 * Keeps the mesh peers, VRRP peers and firewall members that a node has beyond those of the file. Dropping them would
 * cut off a member that is skipped, or has left the file but not the cluster.
 */
function keepAbsentPeers(
  { cluster, record }: Site,
  one: KnownMachine,
  rendered: ParsedText,
  { absent, leaving, skipped }: RenderFacts,
): Result<ParsedText, AppError> {
  const running = one.status.bootstrapped ? one.current?.document : undefined;
  if (running === undefined) return ok(rendered);
  const { wireguard, ha, firewall } = rendered.document;
  const at = wireguard.findIndex(({ name }) => name === cluster.mesh?.interface);
  const wanted = wireguard[at]?.peers ?? [];
  const used = new Set(wanted.flatMap(({ publicKey, allowedIPs }) => [publicKey, ...allowedIPs]));
  const gone = new Set(leaving.flatMap(({ host, meshAddress, meshPublicKey }) => [host, meshAddress, meshPublicKey]));
  const isStaying = (entry: string): boolean => !gone.has(entry.replace(/\/(?:32|128)$/, ""));
  const runningPeers = findRunningMesh(cluster, one)?.peers ?? [];
  const peers = runningPeers.filter(({ publicKey, allowedIPs }) =>
    [publicKey, ...allowedIPs].every((each) => !used.has(each) && isStaying(each)),
  );
  const mayHaveController = absent?.some(({ isController }) => isController) ?? true;
  const unicast = mayHaveController
    ? running.ha.unicastPeers.filter((peer) => !ha.unicastPeers.includes(peer) && isStaying(peer))
    : [];
  let text: Result<string, AppError> = ok(rendered.text);
  if (at !== -1 && peers.length > 0)
    text = withDocumentField(
      text.value,
      ["wireguard", at, "peers"],
      sortLike(runningPeers, [...wanted, ...peers], ({ publicKey }) => publicKey),
    );
  if (text.ok && unicast.length > 0)
    text = withDocumentField(
      text.value,
      ["ha", "unicastPeers"],
      sortLike(running.ha.unicastPeers, [...ha.unicastPeers, ...unicast], String),
    );
  const members = firewall?.members ?? [];
  const formerMembers = listOtherMembers(running, members).filter(isStaying);
  if (text.ok && firewall !== undefined && formerMembers.length > 0)
    text = withDocumentField(text.value, ["firewall", "members"], [...members, ...formerMembers]);
  const parsed = text.ok ? parseRendered(one, text.value) : text;
  const keptKeys = new Set([...wanted, ...peers].map(({ publicKey }) => publicKey));
  const droppedPeers = runningPeers.flatMap(({ publicKey, allowedIPs }) => {
    if (keptKeys.has(publicKey) || ![publicKey, ...allowedIPs].every(isStaying)) return [];
    const [name] = Object.entries(record.get().machines).find(([, entry]) => entry.meshPublicKey === publicKey) ?? [];
    // A machine that was reinstalled only replaces its own key.
    const isRendered =
      cluster.machines.some((each) => each.name === name) && skipped.every((each) => each.name !== name);
    return isRendered ? [] : { name, addresses: allowedIPs };
  });
  return parsed.ok ? ok({ ...parsed.value, droppedPeers }) : parsed;
}

/** Lists the firewall members of a running document that `members` does not have. */
const listOtherMembers = ({ firewall }: Document, members: readonly string[]): readonly string[] =>
  (firewall?.members ?? []).filter((range) => !members.includes(range));

/** Sorts items into the order that the node has, with new ones last, so that keeping a peer changes no document. */
function sortLike<T>(running: readonly T[], items: readonly T[], keyOf: (item: T) => string): readonly T[] {
  const positions = new Map(running.map((item, at) => [keyOf(item), at]));
  const rank = (item: T): number => positions.get(keyOf(item)) ?? running.length;
  return items.toSorted((a, b) => rank(a) - rank(b));
}
