/** Collects what the file leaves out, such as mesh keys and addresses, and renders every machine's document. */
import type { OverlayKeyAnswer } from "../../api/wire.ts";
import { assignMeshAddresses } from "../../config/cluster/mesh.ts";
import { type MachineFacts, renderMachineDocuments } from "../../config/cluster/render.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { withDocumentField } from "../../config/with-field.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { parseApiAddress } from "./locate.ts";
import type { InspectedMachine, UnlistedMember } from "./model.ts";
import { type ApplySession, collectResults, mapConcurrently } from "./session.ts";

export interface RenderedMachine extends InspectedMachine {
  readonly text: string;
  readonly document: Document;
  readonly facts: MachineFacts;
}

export async function renderDocuments(
  session: ApplySession,
  machines: readonly InspectedMachine[],
  {
    founder,
    unlisted,
  }: { readonly founder: string | undefined; readonly unlisted: readonly UnlistedMember[] | undefined },
): Promise<Result<readonly RenderedMachine[], AppError>> {
  const addresses = assignMeshAddresses(session.cluster, listKnownMeshAddresses(session, machines));
  if (!addresses.ok) return addresses;
  const keys = collectResults(await mapConcurrently(machines, (one) => readMeshPublicKey(session, one)));
  if (!keys.ok) return keys;
  const facts = new Map<string, MachineFacts>();
  for (const [index, { machine, pin, status, current }] of machines.entries()) {
    const host = parseApiAddress(machine.address ?? pin.address)?.host;
    const [meshAddress, meshPublicKey] = [addresses.value.get(machine.name), keys.value[index]];
    facts.set(machine.name, {
      ...(host === undefined ? {} : { host }),
      ...(meshAddress === undefined ? {} : { meshAddress }),
      ...(meshPublicKey === undefined ? {} : { meshPublicKey }),
      ...(status.bootstrapped && current !== undefined ? { currentDocument: current.text } : {}),
    });
  }
  const rendered = renderMachineDocuments(session.cluster, { founder, machines: facts });
  if (!rendered.ok) return rendered;
  const texts = new Map(rendered.value.map(({ machine, text }) => [machine.name, text]));
  return collectResults(
    machines.map((one) => {
      const first = parseRendered(one, texts.get(one.machine.name) ?? "");
      const kept = first.ok && unlisted?.length !== 0 ? keepUnlistedPeers(session, one, first.value, unlisted) : first;
      return kept.ok ? ok({ ...one, ...kept.value, facts: facts.get(one.machine.name) ?? {} }) : kept;
    }),
  );
}

type ParsedText = Pick<RenderedMachine, "text" | "document">;

function parseRendered({ machine }: InspectedMachine, text: string): Result<ParsedText, AppError> {
  const { document, findings } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document !== undefined) return ok({ text, document });
  return fail("document", `the document for ${machine.name} is invalid; nothing was changed on any machine`, {
    details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
  });
}

/** The address in a machine's own document wins over the record, which may be missing or belong to an earlier cluster. */
function listKnownMeshAddresses(
  { cluster, record }: ApplySession,
  machines: readonly InspectedMachine[],
): ReadonlyMap<string, string> {
  const known = new Map<string, string>();
  for (const { machine, current } of machines) {
    const overlay = current?.document.wireguard.find(({ name }) => name === cluster.mesh?.interface);
    const address = [overlay?.address ?? []].flat()[0]?.split("/")[0];
    if (address !== undefined) known.set(machine.name, address);
  }
  const taken = new Set(known.values());
  for (const [name, { meshAddress }] of Object.entries(record.machines)) {
    if (meshAddress !== undefined && !known.has(name) && !taken.has(meshAddress)) known.set(name, meshAddress);
  }
  return known;
}

/**
 * A new machine generates its key now, so that every document has all peers from the start. A node in service that has
 * no mesh has no key either, and refuses its plan.
 */
async function readMeshPublicKey(
  { cluster: { mesh } }: ApplySession,
  { status, client }: InspectedMachine,
): Promise<Result<string | undefined, AppError>> {
  if (mesh === undefined || (!status.bootstrapped && status.setup === undefined)) return ok(undefined);
  const overlay = status.overlay.find(({ name }) => name === mesh.interface);
  if (status.bootstrapped && (overlay === undefined || overlay.publicKey !== undefined)) return ok(overlay?.publicKey);
  const response = await client.post(`/v1/overlay/${encodeURIComponent(mesh.interface)}/key`, {});
  return response.ok ? ok((response.value.json as OverlayKeyAnswer).publicKey) : response;
}

/**
 * Keeps the mesh peers and VRRP peers that a node has beyond those of the file. Dropping them would cut off a member
 * that has left the file but not the cluster. They go at the first apply after that member has been removed.
 */
function keepUnlistedPeers(
  { cluster }: ApplySession,
  one: InspectedMachine,
  rendered: ParsedText,
  unlisted: readonly UnlistedMember[] | undefined,
): Result<ParsedText, AppError> {
  const running = one.status.bootstrapped ? one.current?.document : undefined;
  if (running === undefined) return ok(rendered);
  const { wireguard, ha } = rendered.document;
  const at = wireguard.findIndex(({ name }) => name === cluster.mesh?.interface);
  const wanted = wireguard[at]?.peers ?? [];
  const used = new Set(wanted.flatMap(({ publicKey, allowedIPs }) => [publicKey, ...allowedIPs]));
  const peers = (running.wireguard.find(({ name }) => name === cluster.mesh?.interface)?.peers ?? []).filter(
    ({ publicKey, allowedIPs }) => ![publicKey, ...allowedIPs].some((each) => used.has(each)),
  );
  const mayHaveController = unlisted?.some(({ isController }) => isController) ?? true;
  const unicast = mayHaveController ? running.ha.unicastPeers.filter((peer) => !ha.unicastPeers.includes(peer)) : [];
  let text: Result<string, AppError> = ok(rendered.text);
  if (at !== -1 && peers.length > 0)
    text = withDocumentField(text.value, ["wireguard", at, "peers"], [...wanted, ...peers]);
  if (text.ok && unicast.length > 0)
    text = withDocumentField(text.value, ["ha", "unicastPeers"], [...ha.unicastPeers, ...unicast]);
  return text.ok ? parseRendered(one, text.value) : text;
}
