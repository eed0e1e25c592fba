/** Lists the kubeconfigs that work after a restore, which include those that were revoked since the backup. */
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { CctlContext } from "../cli/context.ts";
import { formatGrantTable } from "../output/kubeconfig-grants.ts";
import { escapeControlChars } from "../output/printable.ts";
import type { NodeClient } from "../client/client.ts";
import { isUnknownRoute } from "../client/too-old.ts";

/** Prints to standard error in every output format. A failure is only a warning, because the restore has succeeded. */
export async function printRestoredGrants({ io }: CctlContext, client: NodeClient): Promise<void> {
  const node = escapeControlChars(client.name);
  const listed = await client.get("/v1/kubeconfigs");
  if (!listed.ok) {
    if (isUnknownRoute(listed.error)) return;
    const reason = escapeControlChars(formatErrorOnOneLine(listed.error));
    io.err(
      `cctl: warning: failed to list the kubeconfigs that the restore brought back: ${reason}\n  hint: cctl access kubeconfig list ${node}\n`,
    );
    return;
  }
  const grants = listed.value.json.grants.filter(({ state }) => state !== "expired");
  if (grants.length === 0) return;
  io.err(
    `The restore brought back these kubeconfigs, even if you revoked them since. Newer ones no longer work.\n${formatGrantTable(grants)}To revoke one: cctl access kubeconfig revoke ${node} ID\n`,
  );
}
