/**
 * Rotates WireGuard overlay keys on all nodes that use them. The change is kept only if peers that were connected
 * complete a new handshake.
 */
import type { WireguardSpec } from "../../config/document.ts";
import { withDocumentField } from "../../config/edit/with-field.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { wireguardPrivateKeyFromBytes, deriveWireguardPublicKey } from "../../wireguard/key.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { selectOverlayFromFlags, overlayPeerNotFoundFailure, wireguardOverlayFlag } from "./overlay-peers.ts";
import { createFileFlagSpec, readNewSecretFromFileFlag, buildSecretRotationStep } from "./controller-settings.ts";
import {
  type ConfigRolloutHooks,
  type ConfigRolloutNode,
  confirmAndRollOutToNodes,
  type ConfigRolloutStep,
  CONFIG_ROLLOUT_FLAGS,
  readRolloutNode,
} from "./rollout.ts";
import { loadNodes } from "../engine/load.ts";

export const overlayKeyCommands: readonly CctlCommand[] = [
  {
    words: ["peer", "private-key"],
    operands: "ADDR…",
    summary: "Rotate the first node's overlay key and update its listed peers",
    example: "cctl peer private-key node1 node2 node3",
    editsDocument: true,
    flags: [
      createFileFlagSpec("Read the new key from this file (omit if the node generates its key)"),
      wireguardOverlayFlag,
      ...CONFIG_ROLLOUT_FLAGS,
    ],
    run: changePrivateKey,
  },
  {
    words: ["peer", "preshared-key"],
    operands: "ADDR PEER",
    summary: "Rotate the preshared key between two nodes of an overlay",
    example: "cctl peer preshared-key node1 node2",
    editsDocument: true,
    flags: [createFileFlagSpec("Read the new key from this file"), wireguardOverlayFlag, ...CONFIG_ROLLOUT_FLAGS],
    run: changePresharedKey,
  },
];

/**
 * This is longer than a WireGuard session lasts, so by then any peer with traffic to send has started a new handshake.
 */
const HANDSHAKE_TIMEOUT_MS = 200_000;
const POLL_INTERVAL_MS = 5_000;

/** One WireGuard interface on one node. */
interface OverlayInterface {
  readonly member: ConfigRolloutNode;
  readonly spec: WireguardSpec;
  /** The interface's index in the document's `wireguard` list. */
  readonly at: number;
  readonly publicKey: string | undefined;
}

/** An interface together with its peer entry for another node. */
interface PeerLink extends OverlayInterface {
  readonly peerAt: number;
  readonly wasUp: boolean;
}

const overlayStatusOf = (node: NodeAnswer, { name }: WireguardSpec) => node.overlay.find((one) => one.name === name);

const interfacesOf = (member: ConfigRolloutNode): readonly OverlayInterface[] =>
  member.document.wireguard.map((spec, at) => ({
    member,
    spec,
    at,
    publicKey: overlayStatusOf(member.status, spec)?.publicKey,
  }));

/** Selects the overlay interface of the first node on the command line. The interface must be up. */
function selectInterface(member: ConfigRolloutNode, args: ParsedArguments): Result<OverlayInterface, AppError> {
  const chosen = selectOverlayFromFlags(member, args);
  if (!chosen.ok) return chosen;
  const { spec } = chosen.value;
  const publicKey = overlayStatusOf(member.status, spec)?.publicKey;
  if (publicKey === undefined) return fail("overlay-down", `overlay ${spec.name} on ${member.label} is not up`);
  return ok({ ...chosen.value, member, publicKey });
}

/** Finds the node's interface that has one of these public keys as a peer. */
function findPeerLink(member: ConfigRolloutNode, keys: readonly (string | undefined)[]): Result<PeerLink, AppError> {
  for (const end of interfacesOf(member)) {
    const peerAt = end.spec.peers.findIndex(({ publicKey }) => keys.includes(publicKey));
    const peer = overlayStatusOf(member.status, end.spec)?.peers.find(({ publicKey }) => keys.includes(publicKey));
    if (peerAt !== -1) return ok({ ...end, peerAt, wasUp: peer?.state === "up" || peer?.state === "narrow" });
  }
  return overlayPeerNotFoundFailure(member, keys[0]);
}

/** Polls the node's overlay status until `find` returns a value or the handshake timeout passes. */
async function pollOverlayStatus<T>(
  { clock, io }: CctlContext,
  { member, spec }: OverlayInterface,
  find: (report: ReturnType<typeof overlayStatusOf>) => T | undefined,
): Promise<T | undefined> {
  const untilMs = clock.monotonicMs() + HANDSHAKE_TIMEOUT_MS;
  for (;;) {
    const status = await member.client.get("/v1/node");
    const found = status.ok ? find(overlayStatusOf(status.value.json, spec)) : undefined;
    if (found !== undefined || io.signal.aborted || clock.monotonicMs() >= untilMs) return found;
    await clock.sleep(POLL_INTERVAL_MS, io.signal);
  }
}

/**
 * Returns rollout hooks that verify the new key by waiting for handshakes. The change removes and re-adds the peer on
 * each link, so any handshake other than the last recorded one used the new key.
 */
function keyRotationHooks(
  context: CctlContext,
  links: readonly PeerLink[],
  peerKey: () => string | undefined,
): ConfigRolloutHooks {
  const unproven = links.filter(({ wasUp }) => !wasUp).map(({ member }) => member.label);
  return {
    notes: [
      "traffic between two nodes stops until both have the new key and complete a handshake",
      ...unproven.map((label) => `${label} is not connected to that peer now, so the new key cannot be verified there`),
    ],
    async prove() {
      for (const link of links.filter(({ wasUp }) => wasUp)) {
        const handshakeIn = (report: ReturnType<typeof overlayStatusOf>): string | undefined =>
          report?.peers.find(({ publicKey }) => publicKey === peerKey())?.lastHandshake;
        const old = handshakeIn(overlayStatusOf(link.member.status, link.spec));
        const newHandshake = await pollOverlayStatus(context, link, (now) =>
          handshakeIn(now) === old ? undefined : handshakeIn(now),
        );
        if (newHandshake === undefined)
          return fail("no-handshake", `${link.member.label} did not complete a WireGuard handshake with the new key`);
      }
      return ok(undefined);
    },
  };
}

async function changePrivateKey(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const members = await loadNodes(context, args.positionals, readRolloutNode);
  if (!members.ok) return members;
  const [member, ...peers] = members.value.nodes;
  const end =
    member === undefined ? fail("usage", "specify the node whose key to rotate") : selectInterface(member, args);
  if (!end.ok) return end;
  const own = await buildPrivateKeyStep(context, args, end.value);
  if (!own.ok) return own;
  let { publicKey } = own.value;
  const links: PeerLink[] = [];
  for (const peer of peers) {
    const link = findPeerLink(peer, [end.value.publicKey, publicKey]);
    if (!link.ok) return link;
    links.push(link.value);
  }
  const unlistedPeers = end.value.spec.peers.filter((peer) => !links.some((link) => link.publicKey === peer.publicKey));
  if (unlistedPeers.length > 0) {
    return fail(
      "not-all",
      `these peers of ${end.value.member.label} are not listed and would lose their connection to it`,
      {
        details: unlistedPeers.map((peer) => peer.publicKey),
        hint: "list all peers; if a peer is not a Corium node, apply the new key to each node with --confirm-within instead",
      },
    );
  }
  const steps = [own.value.turn];
  // If the node has yet to generate its key, the dry run uses a random placeholder key.
  const planned = publicKey ?? deriveWireguardPublicKey(wireguardPrivateKeyFromBytes(context.random.bytes(32)));
  for (const { member: peer, at, peerAt } of links) {
    const bodyWith = (key: string | undefined): Result<ConfigRolloutStep["body"], AppError> => {
      const text = withDocumentField(peer.text, ["wireguard", at, "peers", peerAt, "publicKey"], key);
      return text.ok ? ok({ document: text.value }) : text;
    };
    const body = bodyWith(planned);
    if (!body.ok) return body;
    const lateBody = async (): Promise<Result<ConfigRolloutStep["body"], AppError>> => {
      const isNew = (key: string | undefined): boolean => key !== end.value.publicKey;
      publicKey ??= await pollOverlayStatus(context, end.value, (now) =>
        isNew(now?.publicKey) ? now?.publicKey : undefined,
      );
      return publicKey === undefined ? fail("no-key", "failed to read the node's new public key") : bodyWith(publicKey);
    };
    steps.push({ member: peer, body: body.value, lateBody });
  }
  const hooks = keyRotationHooks(context, links, () => publicKey);
  const generatedKeyNotes =
    publicKey === undefined
      ? ["the node generates its new key during the rollout; the public key above is a placeholder"]
      : [];
  return confirmAndRollOutToNodes(context, args, steps, { ...hooks, notes: [...generatedKeyNotes, ...hooks.notes] });
}

/**
 * Builds the rollout step that changes the node's own key. A generated key never leaves the node, so its new public key
 * is not known in advance.
 */
async function buildPrivateKeyStep(
  context: CctlContext,
  args: ParsedArguments,
  { member, spec, at }: OverlayInterface,
): Promise<Result<{ readonly turn: ConfigRolloutStep; readonly publicKey: string | undefined }, AppError>> {
  const field = `wireguard[${spec.name}].privateKey`;
  if (spec.generateKey) {
    if (args.flags.has("file")) return fail("usage", `${member.label} generates its own key; omit --file`);
    return ok({ turn: { member, body: { document: member.text, rotate: { [field]: null } } }, publicKey: undefined });
  }
  const key = await readNewSecretFromFileFlag(context, args);
  if (!key.ok) return key;
  const publicKey = deriveWireguardPublicKey(key.value);
  if (publicKey === undefined)
    return fail(
      "secret",
      "the file passed to --file does not contain a private key in `wg genkey` format; nothing was sent",
    );
  const isInline = spec.privateKey !== undefined;
  const turn = buildSecretRotationStep(member, key.value, [{ field, path: ["wireguard", at, "privateKey"], isInline }]);
  return turn.ok ? ok({ turn: turn.value, publicKey }) : turn;
}

async function changePresharedKey(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const key = await readNewSecretFromFileFlag(context, args);
  if (!key.ok) return key;
  const members = await loadNodes(context, args.positionals, readRolloutNode);
  if (!members.ok) return members;
  const [first, second] = members.value.nodes;
  if (first === undefined || second === undefined) return fail("usage", "specify the two nodes that share the key");
  const end = selectInterface(first, args);
  if (!end.ok) return end;
  const reverseLink = findPeerLink(second, [end.value.publicKey]);
  if (!reverseLink.ok) return reverseLink;
  const forwardLink = findPeerLink(first, [reverseLink.value.publicKey]);
  if (!forwardLink.ok) return forwardLink;
  const steps: ConfigRolloutStep[] = [];
  for (const { member, spec, at, peerAt } of [forwardLink.value, reverseLink.value]) {
    const isInline = spec.peers[peerAt]?.presharedKey !== undefined;
    const path = ["wireguard", at, "peers", peerAt, "presharedKey"];
    const field = `wireguard[${spec.name}].peers[${peerAt}].presharedKey`;
    const turn = buildSecretRotationStep(member, key.value, [{ field, path, isInline }]);
    if (!turn.ok) return turn;
    steps.push(turn.value);
  }
  const hooks = keyRotationHooks(context, [reverseLink.value], () => end.value.publicKey);
  return confirmAndRollOutToNodes(context, args, steps, hooks);
}
