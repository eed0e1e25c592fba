/**
 * Delivers certificate revocations that a node missed while it was unreachable, before any other request that an admin
 * of this cctl store makes to it.
 */
import { REVOKE_PATH, type RevokeAnswer, type RevokeBody } from "../../api/revocation.ts";
import { type AppError, fail, inOneLine } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Context } from "../cli/context.ts";
import { printable } from "../output/printable.ts";
import { labelOf, type PinnedNode, saidOf } from "../store/pins.ts";
import { readLedger, updateLedger } from "../store/revocation-ledger.ts";
import { type Entry, revokedIn, unheardBy, whoseText, withHeard } from "../store/revocation-model.ts";

interface PostClient {
  readonly post: (path: string, body: unknown) => Promise<Result<{ readonly json: unknown }, AppError>>;
}

/**
 * Creates a client that skips the version skew check, so that no node misses a revocation for being too old or too new
 * for this cctl.
 */
export type Reach = (context: Context) => Promise<Result<PostClient, AppError>>;

/** Sends revoked certificates to a node. Prints nothing and does not update the cctl store. */
export async function tell(
  context: Context,
  connect: Reach,
  entries: readonly Entry[],
): Promise<Result<RevokeAnswer, AppError>> {
  const client = await connect({ ...context, output: "text", io: { ...context.io, err: () => undefined } });
  if (!client.ok) return client;
  const body: RevokeBody = { certificates: entries.map(({ issuer, serial }) => ({ issuer, serial })) };
  const response = await client.value.post(REVOKE_PATH, body);
  if (response.ok) return ok(response.value.json as RevokeAnswer);
  if (response.error.code !== "http-404") return response;
  return fail("too-old", "its release takes no revocations", {
    hint: "upgrade it, or give it another CA with cctl ca rotate",
  });
}

/** The request that follows will hit these errors too and report them itself. */
const ERRORS_REPORTED_BY_NEXT_REQUEST = ["not-authorised", "wrong-peer"];

/**
 * Returns a hook that the client calls before each request, and that sends missed revocations once. If the node is
 * unreachable, the hook's error replaces the request's, so the user does not wait for two timeouts. Other failures are
 * only warnings.
 */
export function catchingUp(
  context: Context,
  node: PinnedNode,
  connect: Reach,
): (path: string) => Promise<Result<void, AppError>> {
  let once: Promise<Result<void, AppError>> | undefined;
  return async (path) => {
    if (path === REVOKE_PATH) return ok(undefined);
    const result = await (once ??= sendMissedRevocations(context, node, connect));
    if (!result.ok) once = undefined;
    return result;
  };
}

async function sendMissedRevocations(
  context: Context,
  node: PinnedNode,
  connect: Reach,
): Promise<Result<void, AppError>> {
  const report = (text: string): Result<void, AppError> => {
    context.io.err(`cctl: ${printable(text)}\n`);
    return ok(undefined);
  };
  const ledger = await readLedger(context.store);
  if (!ledger.ok) return report(`warning: ${inOneLine(ledger.error)}`);
  const missed = unheardBy(ledger.value, node.fingerprint);
  if (missed.length === 0) return ok(undefined);
  const [label, holders, all] = [node.name ?? node.address, whoseText(missed), revokedIn(ledger.value)];
  const sent = await tell(context, connect, all);
  if (!sent.ok) {
    if (["unreachable", "interrupted"].includes(sent.error.code)) return sent;
    if (ERRORS_REPORTED_BY_NEXT_REQUEST.includes(sent.error.code)) return ok(undefined);
    const reason = inOneLine(saidOf(labelOf(node), sent.error));
    return report(`warning: ${label} has not heard that these are revoked: ${holders}; ${reason}`);
  }
  if (sent.value.added > 0) report(`${label} has now heard that these are revoked: ${holders}`);
  if (!sent.value.kept) return ok(undefined);
  const recorded = await updateLedger(context, (now) => withHeard(now, all, [node.fingerprint]));
  return recorded.ok ? recorded : report(`warning: ${inOneLine(recorded.error)}`);
}
