/** Keys of an overlay, changed on all nodes that have them, and kept only if those who heard each other do so again. */
import type { WireguardSpec } from "../../config/document.ts";
import { withField } from "../../config/with-field.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { privateKeyFrom, publicKeyOf } from "../../wireguard/key.ts";
import type { Arguments } from "../cli/arguments.ts";
import type { CctlCommand, Context } from "../cli/context.ts";
import { chooseOverlay, noPeer, overlayFlag } from "./overlay-peers.ts";
import { fileFlag, newSecretOf, secretTurn } from "./shared.ts";
import { type Care, type Member, openMembers, takeTurns, type Turn, TURN_FLAGS } from "./turns.ts";

export const keyCommands: readonly CctlCommand[] = [
  {
    words: ["cluster", "private-key"],
    operands: "ADDR…",
    summary: "rotate the overlay key of the first node; the others are its peers, and get the public half",
    flags: [fileFlag("holds the new key; not for a node that makes its own"), overlayFlag, ...TURN_FLAGS],
    run: changePrivateKey,
  },
  {
    words: ["cluster", "preshared-key"],
    operands: "ADDR PEER",
    summary: "rotate the preshared key of two nodes of an overlay",
    flags: [fileFlag("holds the new key"), overlayFlag, ...TURN_FLAGS],
    run: changePresharedKey,
  },
];

/** Longer than a session lasts: by then whoever has something to send has asked for a new one. */
const HEARD_WITHIN_MS = 200_000;
const LOOK_EVERY_MS = 5_000;

/** One interface of one node. */
interface End {
  readonly member: Member;
  readonly spec: WireguardSpec;
  /** Its place in the document. */
  readonly at: number;
  readonly publicKey: string | undefined;
}

/** An end, and its entry for another one. */
interface Link extends End {
  readonly peerAt: number;
  readonly wasUp: boolean;
}

const reportOf = (node: NodeAnswer, { name }: WireguardSpec) => node.overlay.find((one) => one.name === name);

const endsOf = (member: Member): readonly End[] =>
  member.document.wireguard.map((spec, at) => ({
    member,
    spec,
    at,
    publicKey: reportOf(member.node, spec)?.publicKey,
  }));

/** The overlay of the first node that was named. */
function ownEnd(member: Member, given: Arguments): Result<End, AppError> {
  const chosen = chooseOverlay(member, given);
  if (!chosen.ok) return chosen;
  const { spec } = chosen.value;
  const publicKey = reportOf(member.node, spec)?.publicKey;
  if (publicKey === undefined) return fail("overlay-down", `${spec.name} of ${member.label} is not up`);
  return ok({ ...chosen.value, member, publicKey });
}

/** Where the member has one of these keys as a peer. */
function linkTo(member: Member, keys: readonly (string | undefined)[]): Result<Link, AppError> {
  for (const end of endsOf(member)) {
    const peerAt = end.spec.peers.findIndex(({ publicKey }) => keys.includes(publicKey));
    const peer = reportOf(member.node, end.spec)?.peers.find(({ publicKey }) => keys.includes(publicKey));
    if (peerAt !== -1) return ok({ ...end, peerAt, wasUp: peer?.state === "up" || peer?.state === "narrow" });
  }
  return noPeer(member, keys[0]);
}

/** Asks until the node's overlay has something to say. */
async function awaitReport<T>(
  { clock, io }: Context,
  { member, spec }: End,
  find: (report: ReturnType<typeof reportOf>) => T | undefined,
): Promise<T | undefined> {
  const untilMs = clock.monotonicMs() + HEARD_WITHIN_MS;
  for (;;) {
    const status = await member.client.get("/v1/node");
    const found = status.ok ? find(reportOf(status.value.json as NodeAnswer, spec)) : undefined;
    if (found !== undefined || io.signal.aborted || clock.monotonicMs() >= untilMs) return found;
    await clock.sleep(LOOK_EVERY_MS, io.signal);
  }
}

/** The change removes the peer from each of `links` and adds it anew, so any other handshake than the last is with the new key. */
function keyCare(context: Context, links: readonly Link[], peerKey: () => string | undefined): Care {
  const unproven = links.filter(({ wasUp }) => !wasUp).map(({ member }) => member.label);
  return {
    notes: [
      "between two nodes nothing passes from the turn of the first until that of the second, and a handshake",
      ...unproven.map((label) => `${label} does not hear that peer now, so no handshake will prove the new key there`),
    ],
    async prove() {
      for (const link of links.filter(({ wasUp }) => wasUp)) {
        const handshakeIn = (report: ReturnType<typeof reportOf>): string | undefined =>
          report?.peers.find(({ publicKey }) => publicKey === peerKey())?.lastHandshake;
        const old = handshakeIn(reportOf(link.member.node, link.spec));
        const heard = await awaitReport(context, link, (now) =>
          handshakeIn(now) === old ? undefined : handshakeIn(now),
        );
        if (heard === undefined)
          return fail("no-handshake", `${link.member.label} has had no handshake with the new key`);
      }
      return ok(undefined);
    },
  };
}

async function changePrivateKey(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const members = await openMembers(context, given.positionals);
  if (!members.ok) return members;
  const [member, ...peers] = members.value;
  const end = member === undefined ? fail("usage", "name the node") : ownEnd(member, given);
  if (!end.ok) return end;
  const own = await ownKeyTurn(context, given, end.value);
  if (!own.ok) return own;
  let { publicKey } = own.value;
  const links: Link[] = [];
  for (const peer of peers) {
    const link = linkTo(peer, [end.value.publicKey, publicKey]);
    if (!link.ok) return link;
    links.push(link.value);
  }
  const unnamed = end.value.spec.peers.filter((peer) => !links.some((link) => link.publicKey === peer.publicKey));
  if (unnamed.length > 0) {
    return fail("not-all", `these peers of ${end.value.member.label} are not named, and would lose it`, {
      details: unnamed.map((peer) => peer.publicKey),
      hint: "name all of them; where one is no Corium node, apply the new key to each with --confirm-within",
    });
  }
  const turns = [own.value.turn];
  // For the plan, a key that the node has yet to make is stood in for by one that nobody has.
  const planned = publicKey ?? publicKeyOf(privateKeyFrom(context.random.bytes(32)));
  for (const { member: peer, at, peerAt } of links) {
    const bodyWith = (key: string | undefined): Result<Turn["body"], AppError> => {
      const text = withField(peer.text, ["wireguard", at, "peers", peerAt, "publicKey"], key);
      return text.ok ? ok({ document: text.value }) : text;
    };
    const body = bodyWith(planned);
    if (!body.ok) return body;
    const lateBody = async (): Promise<Result<Turn["body"], AppError>> => {
      const isNew = (key: string | undefined): boolean => key !== end.value.publicKey;
      publicKey ??= await awaitReport(context, end.value, (now) =>
        isNew(now?.publicKey) ? now?.publicKey : undefined,
      );
      return publicKey === undefined ? fail("no-key", "the new public key can't be asked for") : bodyWith(publicKey);
    };
    turns.push({ member: peer, body: body.value, lateBody });
  }
  const care = keyCare(context, links, () => publicKey);
  const made =
    publicKey === undefined ? ["the node makes its key in its turn: the public key above stands in for it"] : [];
  return takeTurns(context, given, turns, { ...care, notes: [...made, ...care.notes] });
}

/** A key that the node made never leaves it, and neither does the next: its public half is not known before. */
async function ownKeyTurn(
  context: Context,
  given: Arguments,
  { member, spec, at }: End,
): Promise<Result<{ readonly turn: Turn; readonly publicKey: string | undefined }, AppError>> {
  const field = `wireguard[${spec.name}].privateKey`;
  if (spec.generateKey) {
    if (given.flags.has("file")) return fail("usage", `${member.label} makes its key itself: leave --file out`);
    return ok({ turn: { member, body: { document: member.text, rotate: { [field]: null } } }, publicKey: undefined });
  }
  const key = await newSecretOf(context, given);
  if (!key.ok) return key;
  const publicKey = publicKeyOf(key.value);
  if (publicKey === undefined)
    return fail("secret", "--file FILE holds no key, as `wg genkey` prints it; nothing was sent");
  const isInline = spec.privateKey !== undefined;
  const turn = secretTurn(member, key.value, [{ field, path: ["wireguard", at, "privateKey"], isInline }]);
  return turn.ok ? ok({ turn: turn.value, publicKey }) : turn;
}

async function changePresharedKey(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const key = await newSecretOf(context, given);
  if (!key.ok) return key;
  const members = await openMembers(context, given.positionals);
  if (!members.ok) return members;
  const [first, second] = members.value;
  if (first === undefined || second === undefined) return fail("usage", "name the two nodes that share it");
  const end = ownEnd(first, given);
  if (!end.ok) return end;
  const back = linkTo(second, [end.value.publicKey]);
  if (!back.ok) return back;
  const forth = linkTo(first, [back.value.publicKey]);
  if (!forth.ok) return forth;
  const turns: Turn[] = [];
  for (const { member, spec, at, peerAt } of [forth.value, back.value]) {
    const isInline = spec.peers[peerAt]?.presharedKey !== undefined;
    const path = ["wireguard", at, "peers", peerAt, "presharedKey"];
    const field = `wireguard[${spec.name}].peers[${peerAt}].presharedKey`;
    const turn = secretTurn(member, key.value, [{ field, path, isInline }]);
    if (!turn.ok) return turn;
    turns.push(turn.value);
  }
  const care = keyCare(context, [back.value], () => end.value.publicKey);
  return takeTurns(context, given, turns, care);
}
