/** A node that was away hears of revocations before anything else that an admin of this store asks of it. */
import { REVOKE_PATH, type RevokeAnswer, type RevokeBody } from "../../api/revocation.ts";
import { type AppError, fail, inOneLine } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Context } from "../cli/context.ts";
import { printable } from "../output/printable.ts";
import { labelOf, type PinnedNode, saidOf } from "../store/pins.ts";
import { readLedger, updateLedger } from "../store/revocation-ledger.ts";
import { type Entry, revokedIn, unheardBy, whoseText, withHeard } from "../store/revocation-model.ts";

interface Poster {
  readonly post: (path: string, body: unknown) => Promise<Result<{ readonly json: unknown }, AppError>>;
}

/** A client for a node of any version: none is left open for being too old or too new for this cctl. */
export type Reach = (context: Context) => Promise<Result<Poster, AppError>>;

/** Prints nothing. The store is not told. */
export async function tell(
  context: Context,
  reach: Reach,
  entries: readonly Entry[],
): Promise<Result<RevokeAnswer, AppError>> {
  const client = await reach({ ...context, output: "text", io: { ...context.io, err: () => undefined } });
  if (!client.ok) return client;
  const body: RevokeBody = { certificates: entries.map(({ issuer, serial }) => ({ issuer, serial })) };
  const answer = await client.value.post(REVOKE_PATH, body);
  if (answer.ok) return ok(answer.value.json as RevokeAnswer);
  if (answer.error.code !== "http-404") return answer;
  return fail("too-old", "its release takes no revocations", {
    hint: "upgrade it, or give it another CA with cctl ca rotate",
  });
}

/** The request that follows meets these too, and says them in its own words. */
const SAID_ANYWAY = ["not-authorised", "wrong-peer"];

/**
 * What a client calls before each request; it does its work once. An error is that of a node which can't be reached, and
 * stands for the request's own, so that nobody waits twice. Whatever else goes wrong is a warning.
 */
export function catchingUp(
  context: Context,
  node: PinnedNode,
  reach: Reach,
): (path: string) => Promise<Result<void, AppError>> {
  let once: Promise<Result<void, AppError>> | undefined;
  return async (path) => {
    if (path === REVOKE_PATH) return ok(undefined);
    const done = await (once ??= catchUp(context, node, reach));
    if (!done.ok) once = undefined;
    return done;
  };
}

async function catchUp(context: Context, node: PinnedNode, reach: Reach): Promise<Result<void, AppError>> {
  const say = (text: string): Result<void, AppError> => {
    context.io.err(`cctl: ${printable(text)}\n`);
    return ok(undefined);
  };
  const ledger = await readLedger(context.store);
  if (!ledger.ok) return say(`warning: ${inOneLine(ledger.error)}`);
  const lacks = unheardBy(ledger.value, node.fingerprint);
  if (lacks.length === 0) return ok(undefined);
  const [label, whose, all] = [node.name ?? node.address, whoseText(lacks), revokedIn(ledger.value)];
  const told = await tell(context, reach, all);
  if (!told.ok) {
    if (["unreachable", "interrupted"].includes(told.error.code)) return told;
    if (SAID_ANYWAY.includes(told.error.code)) return ok(undefined);
    const why = inOneLine(saidOf(labelOf(node), told.error));
    return say(`warning: ${label} has not heard that these are revoked: ${whose}; ${why}`);
  }
  if (told.value.added > 0) say(`${label} has now heard that these are revoked: ${whose}`);
  if (!told.value.kept) return ok(undefined);
  const noted = await updateLedger(context, (now) => withHeard(now, all, [node.fingerprint]));
  return noted.ok ? noted : say(`warning: ${inOneLine(noted.error)}`);
}
