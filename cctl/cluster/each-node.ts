/**
 * A change that each node makes by itself, and keeps whatever becomes of the others: all are asked, then one after another
 * has it. A node that is away holds nobody back, and the same command brings it there later.
 */
import type { ConfigAnswer, NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { agree } from "../client/agree.ts";
import { type Client, clientFor } from "../client/client.ts";
import { refuseWhileWaiting } from "../client/confirm.ts";
import type { Context } from "../cli/context.ts";
import { forgetHint, type KnownNode, knownNodes, labelsOf, NONE_KNOWN, saidOf } from "../store/pins.ts";
import { printable } from "../output/printable.ts";
import { awaitsDocument } from "../output/status.ts";

/** Those that are named, each once; without a name, all that are known here. */
export async function nodesOf(
  context: Context,
  names: readonly string[],
): Promise<Result<readonly KnownNode[], AppError>> {
  if (names.length === 0) {
    const pins = await context.store.nodes();
    if (!pins.ok) return pins;
    return pins.value.length > 0 ? ok(knownNodes(pins.value)) : err(NONE_KNOWN);
  }
  const nodes = new Map<string, KnownNode>();
  for (const name of names) {
    const target = await context.store.resolve(name);
    if (!target.ok) return target;
    const { pinned } = target.value;
    if (pinned === undefined) {
      // For its words on a node that is not known.
      const client = await clientFor(context, name);
      if (!client.ok) return client;
    } else for (const node of knownNodes([pinned])) nodes.set(node.fingerprint, node);
  }
  return ok([...nodes.values()]);
}

/** Until the node itself has answered; the error is that of its first address otherwise. */
export async function atSomeAddress<T>(
  { addresses: [first = "", ...others] }: KnownNode,
  work: (address: string) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const isElsewhere = (done: Result<T, AppError>): boolean =>
    !done.ok && ["unreachable", "wrong-peer"].includes(done.error.code);
  const done = await work(first);
  for (const address of isElsewhere(done) ? others : []) {
    const again = await work(address);
    if (!isElsewhere(again)) return again;
  }
  return done;
}

export interface Asked<T> {
  readonly there: readonly { readonly node: KnownNode; readonly found: T }[];
  readonly away: readonly { readonly node: KnownNode; readonly error: AppError }[];
}

/** All at once. An error when one of them refuses, or none is there. */
export async function askEach<T>(
  nodes: readonly KnownNode[],
  ask: (address: string) => Promise<Result<T, AppError>>,
): Promise<Result<Asked<T>, AppError>> {
  const asked = await Promise.all(nodes.map(async (node) => ({ node, answer: await atSomeAddress(node, ask) })));
  const there = asked.flatMap(({ node, answer }) => (answer.ok ? { node, found: answer.value } : []));
  const away = asked.flatMap(({ node, answer }) => (answer.ok ? [] : { node, error: answer.error }));
  const refused = away.find(({ error }) => error.code !== "unreachable") ?? (there.length === 0 ? away[0] : undefined);
  if (refused === undefined) return ok({ there, away });
  if (nodes.length === 1) return { ok: false, error: refused.error };
  const { node, error } = refused;
  const [why, cause] =
    error.code === "unreachable"
      ? ["none of the nodes answers", error]
      : [`${node.label} is in the way`, saidOf(node.label, error)];
  return fail(error.code, `nothing was changed on any node; ${why}`, { cause });
}

/** The document that a change starts from: that of a node in service on which nothing waits to be confirmed. */
export async function runningDocument(client: Client): Promise<Result<ConfigAnswer, AppError>> {
  const settled = await refuseWhileWaiting(client);
  const status = settled.ok ? await client.get("/v1/node") : settled;
  if (!status.ok) return status;
  const node = status.value.json as NodeAnswer;
  if (!node.bootstrapped) {
    const cure = awaitsDocument(node)
      ? `give it its document first: cctl apply ${client.name} --file FILE`
      : `its first boot has to end first: cctl status ${client.name} says how far it is`;
    return fail("not-in-service", `${client.label} is not in service yet`, {
      hint: `${cure}; or name the other nodes`,
    });
  }
  const config = await client.get("/v1/config");
  return config.ok ? ok(config.value.json as ConfigAnswer) : config;
}

export interface NodeChange {
  readonly node: KnownNode;
  /** Absent: it is so already. */
  readonly make?: () => Promise<Result<unknown, AppError>>;
}

/** `question` gets the nodes that would change. Stops at the first that fails, and says how it stands with each. */
export async function changeEach(
  context: Context,
  { changes, away }: { readonly changes: readonly NodeChange[]; readonly away: Asked<unknown>["away"] },
  question: (labels: string) => string,
): Promise<Result<void, AppError>> {
  for (const { node, error } of away) {
    const why = saidOf(node.label, error).message;
    context.io.err(`cctl: warning: ${printable(node.label)} is left out: ${printable(why)}\n`);
  }
  const due = changes.filter(({ make }) => make !== undefined);
  const agreed = due.length === 0 ? ok(undefined) : await agree(context, question(labelsOf(due)));
  if (!agreed.ok) return agreed;
  for (const [at, { node, make }] of changes.entries()) {
    const made = (await make?.()) ?? ok(undefined);
    if (made.ok) continue;
    if (changes.length + away.length === 1) return made;
    const stateOf = (other: NodeChange, index: number): string =>
      index < at || other.make === undefined ? "has it" : index === at ? "failed" : "as before";
    return fail(made.error.code, `stopped at ${node.label}`, {
      cause: saidOf(node.label, made.error),
      details: [
        ...changes.map((other, index) => `${other.node.label}: ${stateOf(other, index)}`),
        ...away.map((other) => `${other.node.label}: away`),
      ],
      hint: "the same command goes on from there",
    });
  }
  return ok(undefined);
}

/** The end of a command that has done all it could. */
export function unlessAway({ away }: Pick<Asked<unknown>, "away">, what: string): Result<void, AppError> {
  if (away.length === 0) return ok(undefined);
  return fail("unreachable", `away, and ${what}: ${labelsOf(away)}`, {
    hint: `give the same command again when they are back; ${forgetHint(away)}`,
  });
}
