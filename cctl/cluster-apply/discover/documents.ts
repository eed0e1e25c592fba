/** Collects what the file leaves out, such as mesh keys and addresses, and renders every machine's document. */
import {
  assignHubAddresses,
  findDocumentHubAddress,
  isInHubNetwork,
  withHubTunnels,
} from "../../../config/cluster/hub.ts";
import { assignMeshAddresses } from "../../../config/cluster/mesh.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { type MachineFacts, findDocumentMeshAddress, renderMachineDocuments } from "../../../config/cluster/render.ts";
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import { withDocumentField } from "../../../config/with-field.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { formatFinding } from "../../../lib/core/finding.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import type { ClusterMember } from "../../engine/model.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import {
  type ClusterSnapshot,
  type Departure,
  type InspectedMachine,
  type RenderedMachine,
  isNamedIn,
  listSkippedControllers,
  listSkippedMachines,
  listUnlistedMembers,
} from "../model.ts";
import type { ApplySession } from "../session.ts";

/** The machines that the documents must go on knowing although this run does not see them, and those that leave. */
interface OtherMachines {
  /** The members that are skipped or are not in the file. Undefined if no controller could list the members. */
  readonly absent: readonly Pick<ClusterMember, "isController">[] | undefined;
  readonly leaving: readonly Departure["traces"][];
}

export async function renderDocuments(
  session: ApplySession,
  machines: readonly InspectedMachine[],
  { founder, members, departures }: Pick<ClusterSnapshot, "founder" | "members" | "departures">,
): Promise<Result<readonly RenderedMachine[], AppError>> {
  const { cluster, record, initialPins } = session;
  const [unlisted, skipped] = [listUnlistedMembers({ ...session, members }), listSkippedMachines(session)];
  const skippedControllers = listSkippedControllers({ ...session, members });
  const absent = unlisted.ok
    ? [...unlisted.value, ...skipped.map((machine) => ({ isController: skippedControllers.includes(machine) }))]
    : undefined;
  const addresses = assignMeshAddresses(cluster, listKnownMeshAddresses(session, machines, absent));
  if (!addresses.ok) return addresses;
  const keys = collectResults(await mapConcurrently(machines, (one) => readMeshPublicKey(session, one)));
  if (!keys.ok) return keys;
  const facts = new Map<string, MachineFacts>();
  for (const [index, one] of machines.entries()) {
    const { machine, status, current } = one;
    const host = findLanHost(session, machine.name, machine.address ?? one.pin.address);
    // The document of the controller that created the cluster has no join, which a worker needs.
    const isUsable = status.bootstrapped && (machine.role !== "worker" || status.role === "worker");
    facts.set(machine.name, {
      host,
      meshAddress: addresses.value.get(machine.name),
      meshPublicKey: keys.value[index],
      currentDocument: isUsable ? current?.text : undefined,
    });
  }
  // A skipped machine gets no key here, because the recorded one may be old. Its peers keep the entry that they have.
  for (const { name, address = initialPins.get(name)?.address } of skipped) {
    facts.set(name, { host: findLanHost(session, name, address), meshAddress: addresses.value.get(name) });
  }
  const hubAddresses = assignHubAddresses(
    cluster,
    listKnownAddresses(session, machines, "hubAddress", findDocumentHubAddress),
  );
  if (!hubAddresses.ok) return hubAddresses;
  const rendered = renderMachineDocuments(withHubTunnels(cluster, hubAddresses.value), { founder, machines: facts });
  if (!rendered.ok) return rendered;
  const texts = new Map(rendered.value.map(({ machine, text }) => [machine.name, text]));
  // An earlier run may have removed a machine from the cluster, but not yet from its peers.
  const removed = Object.entries(record.get().machines).flatMap(([name, entry]) =>
    members.ok && isNamedIn(session.request.remove, { name }) ? entry : [],
  );
  const others = { absent, leaving: [...departures.map(({ traces }) => traces), ...removed] };
  return collectResults(
    machines.map((one) => {
      const first = parseRendered(one, texts.get(one.machine.name) ?? "");
      const kept = first.ok && absent?.length !== 0 ? keepAbsentPeers(session, one, first.value, others) : first;
      return kept.ok ? ok({ ...one, ...kept.value, facts: facts.get(one.machine.name) ?? {} }) : kept;
    }),
  );
}

/** The machines cannot reach each other at their tunnel addresses. */
const findLanHost = (
  { cluster, record }: ApplySession,
  name: string,
  address: string | undefined,
): string | undefined =>
  address === undefined || isInHubNetwork(cluster.hub?.network, address)
    ? record.get().machines[name]?.host
    : getMachineEndpoint({ address })?.host;

type ParsedText = Pick<RenderedMachine, "text" | "document">;

function parseRendered({ machine, current }: InspectedMachine, text: string): Result<ParsedText, AppError> {
  if (current?.text === text) return ok({ text, document: current.document });
  const { document, findings } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document !== undefined) return ok({ text, document });
  return fail("document", `the document for ${machine.name} is invalid`, {
    details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
  });
}

/** The address in a machine's own document wins over the record, which may be missing or belong to an earlier cluster. */
function listKnownAddresses(
  { record }: ApplySession,
  machines: readonly InspectedMachine[],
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
  session: ApplySession,
  machines: readonly InspectedMachine[],
  absent: OtherMachines["absent"],
): ReadonlyMap<string, string> {
  const { cluster } = session;
  const known = listKnownAddresses(session, machines, "meshAddress", (each) => findDocumentMeshAddress(cluster, each));
  if (absent?.length === 0) return known;
  // Without a record, the address of a member that has left the file is known only from its peers.
  const peerRanges = machines.flatMap(
    (one) => findRunningMesh(cluster, one)?.peers.flatMap((peer) => peer.allowedIPs) ?? [],
  );
  for (const range of peerRanges) known.set(`peer ${range}`, range.split("/")[0] ?? "");
  return known;
}

const findRunningMesh = ({ mesh }: ApplySession["cluster"], { status, current }: InspectedMachine) =>
  status.bootstrapped ? current?.document.wireguard.find(({ name }) => name === mesh?.interface) : undefined;

/**
 * A new machine generates its key now, so that every document has all peers from the start. A node in service that has
 * no mesh has no key either, and refuses its plan.
 */
async function readMeshPublicKey(
  { cluster }: ApplySession,
  one: InspectedMachine,
): Promise<Result<string | undefined, AppError>> {
  const [{ mesh }, { status, client }] = [cluster, one];
  if (mesh === undefined || (!status.bootstrapped && status.setup === undefined)) return ok(undefined);
  if (status.bootstrapped) {
    if (findRunningMesh(cluster, one) === undefined) return ok(undefined);
    // The status omits an overlay that the node failed to inspect. Without the key, every peer would drop this node.
    const reported = status.overlay.find(({ name }) => name === mesh.interface)?.publicKey;
    if (reported !== undefined) return ok(reported);
  }
  const response = await client.post(`/v1/overlay/${encodeURIComponent(mesh.interface)}/key`, {});
  return response.ok ? ok(response.value.json.publicKey) : response;
}

/**
 * Keeps the mesh peers, VRRP peers and firewall members that a node has beyond those of the file. Dropping them would
 * cut off a member that is skipped, or has left the file but not the cluster.
 */
function keepAbsentPeers(
  { cluster }: ApplySession,
  one: InspectedMachine,
  rendered: ParsedText,
  { absent, leaving }: OtherMachines,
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
  return text.ok ? parseRendered(one, text.value) : text;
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
