/** The messages of `cctl apply --tunnel`. */
import type { ApplyAnswer } from "../../api/wire.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { NodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";

/** Replaces an older node's "unrecognized key" error for `tunnel` with `too-old`. Other errors stay as they are. */
export function explainIfTunnelsUnsupported(error: AppError, { label, name }: NodeClient): AppError {
  if (error.code !== "invalid-body" || !(error.details ?? []).some((line) => line.includes('"tunnel"'))) return error;
  return appError("too-old", `${label} runs an older release that cannot change its tunnels while in service`, {
    hint: `upgrade it first: cctl upgrade ${name} BUNDLE`,
  });
}

/** The key is missing if the document supplies it, or if the node's response was lost. */
export const formatNewTunnelKeys = ({ tunnels = [] }: ApplyAnswer, node: string): string =>
  tunnels
    .filter(({ action }) => action === "add")
    .map(({ name, publicKey = `see cctl status ${node}` }) => `public key of tunnel ${name}, for its peers: ${publicKey}`)
    .map((line) => `${escapeControlChars(line)}\n`)
    .join("");
