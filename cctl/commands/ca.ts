/** A new CA for nodes that are reached with the old one: proved, obeyed from the first connection on, or undone. */
import { withOperatorCa } from "../../config/with-operator-ca.ts";
import type { ApplyAnswer, ApplyBody, CaNonceAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Operation } from "../../state/model.ts";
import { signProof } from "../../lib/pki/proof.ts";
import type { Arguments } from "../cli/arguments.ts";
import { printValue } from "../client/answers.ts";
import { type ApiAnswer, type Client, clientFor } from "../client/client.ts";
import { refuseWhileWaiting } from "../client/confirm.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { judge } from "../client/follow.ts";
import { type KnownNode, namedFirst, saidOf } from "../store/pins.ts";
import { printable } from "../output/printable.ts";
import { askEach, changeEach, type NodeChange, nodesOf, runningDocument, unlessAway } from "../cluster/each-node.ts";
import { openStore, type Store } from "../store/store.ts";

export const caCommand: CctlCommand = {
  words: ["ca", "rotate"],
  operands: "[ADDR…]",
  summary: "have these nodes, or all known here, obey another operator CA; the old one's certificates end with it",
  flags: [{ name: "to", value: "FOLDER", help: "the store of the new CA, with an admin's certificate: cctl pki init" }],
  run: rotate,
};

interface NewCa {
  readonly store: Store;
  readonly operatorCA: string;
  readonly certificate: string;
  readonly privateKey: string;
}

async function readNewCa(context: Context, folder: string): Promise<Result<NewCa, AppError>> {
  const store = openStore(context.files, folder);
  const operatorCA = await store.readText("ca");
  if (!operatorCA.ok) return operatorCA;
  const certificate = await store.readText("certificate");
  if (!certificate.ok) return certificate;
  const key = await store.readKey("key");
  if (!key.ok) return key;
  if (operatorCA.value === undefined || certificate.value === undefined || key.value === undefined) {
    return fail("no-ca", `there is no CA with a certificate of its own in ${folder}`, {
      hint: `cctl --dir ${folder} pki init makes both`,
    });
  }
  const [ca, own] = [operatorCA.value, certificate.value];
  return ok({ store, operatorCA: ca, certificate: own, privateKey: key.value.reveal() });
}

async function rotate(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const folder = given.flags.get("to");
  if (folder === undefined) return fail("usage", "ca rotate needs --to FOLDER, the store of the new CA");
  const next = await readNewCa(context, folder);
  if (!next.ok) return next;
  const nodes = await nodesOf(context, given.positionals);
  if (!nodes.ok) return nodes;
  // A refusal of the old CA is no news where the node has the new one, and must not be in the output.
  const refusals: string[] = [];
  const held = { ...context, io: { ...context.io, out: (text: string) => void refusals.push(text) } };
  const asked = await askEach(nodes.value, (address) => ask(held, next.value, address));
  if (!asked.ok) {
    if (nodes.value.length === 1) context.io.out(refusals[0] ?? "");
    return asked;
  }
  const isText = context.output === "text";
  const answers = new Map<KnownNode, ApiAnswer>();
  const changes = asked.value.there.map(({ node, found: { address, isDone } }): NodeChange => {
    const say = (when: string): void => {
      if (isText) context.io.out(`${printable(node.label)} obeys the CA of ${folder} ${when}\n`);
    };
    if (isDone) say("already");
    const make = async (): Promise<Result<unknown, AppError>> => {
      // Known there before anything is changed: who has the new certificate must not have to trust the node's first answer.
      const known = await introduce(context, next.value, [node]);
      const made = known.ok ? await rotateOne(context, next.value, address) : known;
      if (!made.ok) return made;
      answers.set(node, made.value);
      return ok(say("now"));
    };
    return isDone ? { node } : { node, make };
  });
  const question = (labels: string): string =>
    `Have ${labels} obey the CA of ${folder}, and no certificate of the old one`;
  const changed = await changeEach(context, { changes, away: asked.value.away }, question);
  const known = changed.ok ? await introduce(context, next.value, nodes.value) : changed;
  if (!known.ok) return known;
  if (!isText) printRotated(context, given.positionals.length === 1, changes, answers);
  const all = unlessAway(asked.value, "still under the old CA, whose store you need for them");
  if (!all.ok) return all;
  if (isText) context.io.out(`Next: ${["cctl --dir", folder, "status", ...given.positionals].join(" ")}\n`);
  return ok(exitStatus.done);
}

/** For one node that was named, its answer alone. */
function printRotated(
  context: Context,
  isOne: boolean,
  changes: readonly NodeChange[],
  answers: ReadonlyMap<KnownNode, ApiAnswer>,
): void {
  const rows = changes.map(({ node }) => ({
    node: node.label,
    answer: answers.get(node)?.json ?? { status: "unchanged" },
  }));
  printValue(context, isOne ? rows[0]?.answer : rows);
}

/** The new store knows them as this one does. */
async function introduce(context: Context, next: NewCa, nodes: readonly KnownNode[]): Promise<Result<void, AppError>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const meant = pins.value.filter(({ address }) => nodes.some(({ addresses }) => addresses.includes(address)));
  // Those with a name last: a name goes to the address that was pinned last.
  for (const pin of namedFirst(meant).toReversed()) {
    const known = await next.store.pin(pin, context.clock);
    if (!known.ok) return known;
  }
  return ok(undefined);
}

/** The new CA's certificate, with the nodes of this store. */
const asNew = (context: Context, { store }: NewCa): Context => ({
  ...context,
  store: { ...store, resolve: context.store.resolve },
});

/** Whether the node would take the new CA, or has it. One that a cut-off cctl left waiting for it gets it here. */
async function ask(
  context: Context,
  next: NewCa,
  address: string,
): Promise<Result<{ readonly address: string; readonly isDone: boolean }, AppError>> {
  const old = await clientFor(context, address);
  const planned = old.ok ? await plan(old.value, next) : old;
  if (planned.ok) return ok({ address, isDone: false });
  if (!["not-authorised", "busy"].includes(planned.error.code)) return planned;
  const fresh = await clientFor(asNew(context, next), address);
  return fresh.ok && (await refuseWhileWaiting(fresh.value)).ok ? ok({ address, isDone: true }) : planned;
}

/** The plan of the very apply that a rotation is. */
async function plan(client: Client, { operatorCA }: NewCa): Promise<Result<unknown, AppError>> {
  const own = await runningDocument(client);
  if (!own.ok) return own;
  const text = withOperatorCa(own.value.document, operatorCA);
  return text.ok ? client.post("/v1/config?dryRun=true", { document: text.value } satisfies ApplyBody) : text;
}

async function rotateOne(context: Context, next: NewCa, address: string): Promise<Result<ApiAnswer, AppError>> {
  const client = await clientFor(context, address);
  if (!client.ok) return client;
  const challenge = await client.value.get("/v1/ca/rotate");
  if (!challenge.ok) return challenge;
  const proof = signProof((challenge.value.json as CaNonceAnswer).nonce, next);
  const made = await client.value.post("/v1/ca/rotate", { operatorCA: next.operatorCA, proof });
  if (!made.ok) return made;
  const { operation = "" } = made.value.json as ApplyAnswer;
  const kept = await connect(asNew(context, next), address, operation);
  if (kept.ok) return made;
  return fail(kept.error.code, `${client.value.label} could not be reached with the new CA`, {
    cause: saidOf(client.value.label, kept.error),
    hint: `it obeys the old one again within ten minutes; cctl cancel ${client.value.name} undoes it at once`,
  });
}

/** The first connection of the new CA's is what confirms it; the operation says so. */
async function connect(context: Context, address: string, operation: string): Promise<Result<Operation, AppError>> {
  const client = await clientFor(context, address);
  if (!client.ok) return client;
  const answer = await client.value.get(`/v1/operations/${encodeURIComponent(operation)}`);
  return answer.ok ? judge(answer.value.json as Operation) : answer;
}
