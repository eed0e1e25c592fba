/** Has the operator compare a node's fingerprint with the one on its console before cctl sends it anything. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import { connectTimeoutMs } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import type { ResolvedNode } from "../store/pins.ts";
import { escapeControlChars } from "../output/printable.ts";
import { askYesNo } from "./confirmation-prompt.ts";

/**
 * Returns the node's fingerprint, prompting the operator to verify it if necessary. No data is sent over the
 * connection. A fingerprint in `known` identifies a trusted node at any address, so it needs no prompt.
 */
export async function obtainVerifiedFingerprint(
  context: CctlContext,
  { address, pinned }: ResolvedNode,
  expected: string | undefined,
  known: readonly string[] = [],
): Promise<Result<string, AppError>> {
  if (expected !== undefined) return ok(expected);
  const { ask } = context.io;
  if (ask === undefined && known.length === 0) return noTerminalError();
  const opened = await context.openConnection({ address, timeoutMs: connectTimeoutMs, signal: context.io.signal });
  if (!opened.ok) return opened;
  opened.value.close();
  const { fingerprint } = opened.value;
  if (known.includes(fingerprint)) return ok(fingerprint);
  if (ask === undefined) return noTerminalError();
  context.io.err(`${formatNodeAddress(address)} presents this fingerprint:\n\n  ${fingerprint}\n\n`);
  if (pinned !== undefined && pinned.fingerprint !== fingerprint) {
    const previousName = escapeControlChars(pinned.name ?? "the node at this address");
    context.io.err(
      `This DIFFERS from the saved fingerprint of ${previousName}: the node was reset or reinstalled, or another machine is responding.\n`,
    );
  }
  if (await askYesNo(context, "Does the node's console show the same fingerprint")) return ok(fingerprint);
  return fail("wrong-peer", "the fingerprint was not confirmed, so nothing was sent", {
    hint: "if the fingerprints differ, another machine is responding at this address",
  });
}

const noTerminalError = (): Result<never, AppError> =>
  fail("usage", "the fingerprint needs confirmation and there is no terminal; nothing was sent", {
    hint: "pass --fingerprint SHA256:… with the value shown on the node's console",
  });
