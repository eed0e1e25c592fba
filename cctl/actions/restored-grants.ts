/** Removes the revoked kubeconfigs that a restore has brought back, and lists those that work. */
import { toKubeconfigEntry } from "../../api/revoked-keys.ts";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { CctlContext } from "../cli/context.ts";
import { formatGrantTable } from "../output/kubeconfig-grants.ts";
import { escapeControlChars } from "../output/printable.ts";
import type { NodeClient } from "../client/client.ts";
import { readCertificateLedger } from "../store/revocation-ledger.ts";
import { isSameLedgerEntry, listRevokedCertificates } from "../store/revocation-model.ts";

/** Prints to standard error in every output format. A failure is only a warning, because the restore has succeeded. */
export async function printRestoredGrants({ io, store }: CctlContext, client: NodeClient): Promise<void> {
  const node = escapeControlChars(client.name);
  const listed = await client.get("/v1/kubeconfigs");
  if (!listed.ok) {
    const reason = escapeControlChars(formatErrorOnOneLine(listed.error));
    io.err(
      `cctl: warning: failed to list the kubeconfigs that the restore brought back: ${reason}\n  hint: cctl access kubeconfig list ${node}\n`,
    );
    return;
  }
  // The controller would do this within a minute, but only if its release knows of revoked kubeconfigs.
  const ledger = await readCertificateLedger(store);
  const recorded = ledger.ok ? listRevokedCertificates(ledger.value) : [];
  const ids = listed.value.json.grants
    .filter(
      ({ id, state }) => state === "revoking" || recorded.some((one) => isSameLedgerEntry(one, toKubeconfigEntry(id))),
    )
    .map(({ id }) => id);
  const areRemoved = ids.length > 0 && (await client.post("/v1/kubeconfigs/revoke", { ids })).ok;
  const grants = listed.value.json.grants.filter(
    ({ id, state }) => state !== "expired" && !(areRemoved && ids.includes(id)),
  );
  if (grants.length === 0) return;
  io.err(
    `The restore brought back these kubeconfigs. Newer ones no longer work.\n${formatGrantTable(grants)}To revoke one: cctl access kubeconfig revoke ${node} ID\n`,
  );
}
