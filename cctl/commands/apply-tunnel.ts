/** What `--tunnel` adds to `cctl apply`. */
import type { ApplyAnswer } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { followOperation } from "../shell/follow.ts";
import { escapeControlChars } from "../output/printable.ts";

/** If a change removes the tunnel that cctl uses, TCP delivers the response only once the rollback has restored it. */
export async function failIfRolledBack(
  context: CctlContext,
  client: NodeClient,
  id: string,
): Promise<Result<unknown, AppError>> {
  const found = await client.get(`/v1/operations/${encodeURIComponent(id)}`);
  if (!found.ok || found.value.json.phase === "awaiting-confirmation") return ok(undefined);
  return followOperation(context, client, id);
}

/** The key is missing if the document supplies it, or if the node's response was lost. */
export const formatNewTunnelKeys = ({ tunnels = [] }: ApplyAnswer, node: string): string =>
  tunnels
    .filter(({ action }) => action === "add")
    .map(
      ({ name, publicKey = `see cctl status ${node}` }) => `public key of tunnel ${name}, for its peers: ${publicKey}`,
    )
    .map((line) => `${escapeControlChars(line)}\n`)
    .join("");
