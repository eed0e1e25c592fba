/** Records revoked kubeconfigs and SSH keys as `pki revoke` records certificates: in the store first, then on the nodes. */
import { type AppError, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import { createNodeClient } from "../../client/client.ts";
import { sendRevocations } from "../../client/send-revocations.ts";
import { startNodeQueries } from "../../engine/load.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { readClusterRecords } from "../../store/cluster-record.ts";
import { compareRecordedClusters } from "../../store/managed-nodes.ts";
import { type PinnedNode, groupKnownNodesByFingerprint } from "../../store/pins.ts";
import { updateCertificateLedger } from "../../store/revocation-ledger.ts";
import {
  type CertificateLedgerEntry,
  withCertificatesRevoked,
  withRevocationsDelivered,
} from "../../store/revocation-model.ts";

export function saveKeyEntries(
  context: CctlContext,
  entries: readonly CertificateLedgerEntry[],
): Promise<Result<void, AppError>> {
  const at = new Date(context.clock.nowMs()).toISOString();
  return updateCertificateLedger(context, (ledger) => withCertificatesRevoked(ledger, entries, at));
}

/**
 * Sends saved entries to every known node that may be in a cluster with one of the `changed` nodes, so that a
 * colleague's store finds them there. A node that misses them gets them with the next command to it.
 */
export async function sendKeyEntries(
  context: CctlContext,
  entries: readonly CertificateLedgerEntry[],
  changed: readonly PinnedNode[],
): Promise<void> {
  if (entries.length === 0) return;
  const [pins, records] = [await context.store.nodes(), await readClusterRecords(context, undefined)];
  const related = (pins.ok ? pins.value : changed).filter((pin) =>
    changed.some((one) => compareRecordedClusters(records.ok ? records.value : [], one, pin) !== "other"),
  );
  const deliveries = await Promise.all(
    startNodeQueries(context, groupKnownNodesByFingerprint(related), (limited, address) =>
      sendRevocations(() => createNodeClient(limited, address, { isUpgrading: true }), entries),
    ),
  );
  const warn = (text: string): void => context.notify(`warning: ${escapeControlChars(text)}`);
  const missed = deliveries.flatMap(({ node, answer }) => (answer.ok ? [] : node.label));
  if (missed.length > 0)
    warn(`failed to record the change on ${missed.join(", ")}; your next command to each does that`);
  const notified = deliveries.flatMap(({ node, answer }) => (answer.ok && answer.value.kept ? node.fingerprint : []));
  const saved = await updateCertificateLedger(context, (ledger) => withRevocationsDelivered(ledger, entries, notified));
  if (!saved.ok) warn(formatErrorOnOneLine(saved.error));
}
