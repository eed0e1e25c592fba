/** Creates the join tokens of `cctl cluster apply` and `cctl cluster replace`. */
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";

const POLLING = { intervalMs: 500, timeoutMs: 120_000 };
/** A token is valid for an hour, so a node that gets one of this age has 50 minutes to use it. */
const MAX_TOKEN_AGE_MS = 10 * 60_000;

export type JoinRole = "controller" | "worker";

type TokenResult = Promise<Result<string, AppError>>;

/** Asks each controller in turn. One whose etcd members have just changed may briefly be unable to respond. */
export async function createJoinToken(
  { clock, io, notify }: CctlContext,
  issuers: readonly NodeClient[],
  role: JoinRole,
  signal: AbortSignal = io.signal,
): TokenResult {
  const askAll = async (): TokenResult => {
    let cause = appError("not-in-service", "no controller is in service");
    for (const client of issuers) {
      const response = await client.post("/v1/join-token", { role });
      if (response.ok) return ok(response.value.json.token);
      cause = response.error;
    }
    if (cause.code === "unreachable")
      notify(`no controller could create a join token; waiting up to ${POLLING.timeoutMs / 60_000} min for one`);
    return fail(cause.code, "failed to create a join token", { cause });
  };
  return pollUntil(clock, { ...POLLING, signal }, askAll, (one) => one.ok);
}

/**
 * Returns a function that gives all nodes of a role the same recent token, because each new token runs k0s on a
 * controller. The caller may add to `issuers` later. A failure is not kept.
 */
export function createSharedJoinTokens(
  context: CctlContext,
  issuers: readonly NodeClient[],
  signal: AbortSignal,
): (role: JoinRole) => TokenResult {
  const latest = new Map<JoinRole, { readonly token: TokenResult; readonly atMs: number }>();
  return async (role) => {
    // The wall clock keeps counting while a laptop is suspended, as the token's expiry does.
    const nowMs = context.clock.nowMs();
    let entry = latest.get(role);
    if (entry === undefined || nowMs - entry.atMs > MAX_TOKEN_AGE_MS) {
      entry = { token: createJoinToken(context, issuers, role, signal), atMs: nowMs };
      latest.set(role, entry);
    }
    const token = await entry.token;
    if (!token.ok) latest.delete(role);
    return token;
  };
}
