/** Implements `cctl pki revoke`. A revocation is saved in the cctl store first, and then sent to every known node. */
import type { RevokeAnswer } from "../../../api/revocation.ts";
import { isCertificateEntry } from "../../../api/revoked-keys.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { printJsonOrYaml } from "../../shell/print-response.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { createNodeClient } from "../../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes, type CompletionValues } from "../../cli/context.ts";
import {
  formatForgetNodeHint,
  type KnownNode,
  groupKnownNodesByFingerprint,
  formatKnownNodeList,
  type PinnedNode,
  stripNodeNameFromError,
} from "../../store/pins.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { startNodeQueries } from "../../engine/load.ts";
import type { CctlStore } from "../../store/store.ts";
import { createRevocationSyncHook, sendRevocations } from "../../client/send-revocations.ts";
import { selectCertificatesToRevoke, type RevocationContext } from "./choose-certificates.ts";
import {
  readOwnCertificateEntry,
  readCertificateLedger,
  updateCertificateLedger,
} from "../../store/revocation-ledger.ts";
import {
  type CertificateLedgerEntry,
  isSameLedgerEntry,
  listRevokedCertificates,
  revocationsMissedByNode,
  formatCertificateHolders,
  withRevocationsDelivered,
  withRevocationsUndelivered,
  withCertificatesRevoked,
} from "../../store/revocation-model.ts";
import { printOperatorKubeconfigs } from "./operator-kubeconfigs.ts";
import { formatCertificateTable } from "./report.ts";
import { confirmPlan } from "../../shell/change.ts";

export const pkiRevokeCommand: CctlCommand = {
  words: ["pki", "revoke"],
  operands: "[NAME]",
  summary: "Revoke NAME's certificates on all known nodes, or resend revocations",
  example: "cctl pki revoke bob",
  flags: [
    { name: "file", short: "f", value: "FILE", help: "Revoke the certificate in FILE (- for standard input)" },
    { name: "serial", value: "HEX", help: "Revoke the certificate with this serial number" },
  ],
  values: revocableCompletions,
  run: revoke,
};

/**
 * Returns completions for the certificates that can be revoked. This store's own certificate is excluded, because it
 * cannot revoke itself.
 */
async function revocableCompletions(store: CctlStore | undefined): Promise<CompletionValues> {
  if (store === undefined) return {};
  const [own, ledger] = await Promise.all([readOwnCertificateEntry(store), readCertificateLedger(store)]);
  if (!own.ok || !ledger.ok) return {};
  const active = ledger.value.certificates.filter(
    (one) => one.revoked === undefined && !isSameLedgerEntry(one, own.value),
  );
  return { NAME: active.flatMap(({ name }) => name ?? []), HEX: active.map(({ serial }) => serial) };
}

async function readRevocationContext({ store }: CctlContext): Promise<Result<RevocationContext, AppError>> {
  const [ca, own, ledger] = await Promise.all([
    store.readText("ca"),
    readOwnCertificateEntry(store),
    readCertificateLedger(store),
  ]);
  if (!ca.ok) return ca;
  if (!own.ok) return own;
  if (!ledger.ok) return ledger;
  if (own.value.role !== "admin") {
    return fail("not-authorised", `revoking requires an admin certificate, and there is none in ${store.dir}`, {
      hint: "run `cctl pki issue` to issue one (requires the CA key)",
    });
  }
  return ok({ operatorCA: ca.value ?? "", own: own.value, ledger: ledger.value });
}

async function revoke(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const revoker = await readRevocationContext(context);
  if (!revoker.ok) return revoker;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const chosen = await selectCertificatesToRevoke(context, args, revoker.value);
  if (!chosen.ok) return chosen;
  const newlyRevoked = chosen.value.filter(({ revoked }) => revoked === undefined);
  const at = new Date(context.clock.nowMs()).toISOString();
  const ledger = withCertificatesRevoked(revoker.value.ledger, newlyRevoked, at);
  const all = listRevokedCertificates(ledger);
  if (all.length === 0)
    return fail(
      "usage",
      "there are no revocations to resend; to revoke a certificate, pass NAME, --file FILE or --serial HEX",
    );
  if (newlyRevoked.length > 0) {
    const question = `Permanently revoke ${newlyRevoked.length === 1 ? "this certificate" : "these certificates"}`;
    const agreed = await confirmPlan(context, { text: formatCertificateTable(newlyRevoked), question });
    const written = agreed.ok
      ? await updateCertificateLedger(context, (now) => withCertificatesRevoked(now, newlyRevoked, at))
      : agreed;
    if (!written.ok) return written;
  }
  // Send to nodes that already received them too, because a disk restored to an earlier state keeps its fingerprint.
  const deliveries = startNodeQueries(context, groupKnownNodesByFingerprint(pins.value), (nodeContext, address) =>
    sendRevocations(() => createNodeClient(nodeContext, address, { isUpgrading: true }), all),
  );
  const outcomes = await Promise.all(
    deliveries.map(async (delivery): Promise<Outcome> => {
      const { node, answer: told } = await delivery;
      // A different fingerprint may be the same machine after a reset, which has lost all revocations. So may the
      // system that a live node installs.
      const mayHaveLostRevocations = told.ok ? !told.value.kept : told.error.code === "wrong-peer";
      const lacks = mayHaveLostRevocations ? all : told.ok ? [] : revocationsMissedByNode(ledger, node.fingerprint);
      const outcome = { node, told, lacks };
      if (context.output === "text")
        context.io.out(`${escapeControlChars(node.label)}: ${escapeControlChars(formatOutcome(outcome))}\n`);
      return outcome;
    }),
  );
  const reports = outcomes.flatMap(({ node, told }) =>
    told.ok && told.value.kubeconfigs !== undefined ? { ...told.value.kubeconfigs, label: node.label } : [],
  );
  printOperatorKubeconfigs(context, chosen.value, reports);
  const notified = outcomes.filter(({ told }) => told.ok && told.value.kept).map(({ node }) => node.fingerprint);
  const recorded = await updateCertificateLedger(context, (now) => withRevocationsDelivered(now, all, notified));
  return recorded.ok ? summarizeOutcomes(context, all, outcomes) : recorded;
}

interface Outcome {
  readonly node: KnownNode;
  readonly told: Result<RevokeAnswer, AppError>;
  /** The revocations that the node has not received, in this run or earlier. */
  readonly lacks: readonly CertificateLedgerEntry[];
}

function formatOutcome({ node, told, lacks }: Outcome): string {
  if (!told.ok) {
    const error = stripNodeNameFromError(node.label, told.error);
    const reason = error.code === "unreachable" ? error.message : formatErrorOnOneLine(error);
    return `${lacks.length === 0 ? "notified earlier, but this attempt failed:" : "NOT notified:"} ${reason}`;
  }
  const { added, ended, kept } = told.value;
  if (!kept) return "notified, but the node runs the live system and loses the revocations when it is installed";
  if (ended > 0) return `notified; closed ${ended} open ${ended === 1 ? "connection" : "connections"}`;
  return added === 0 ? "already notified" : "notified";
}

function summarizeOutcomes(
  context: CctlContext,
  all: readonly CertificateLedgerEntry[],
  outcomes: readonly Outcome[],
): Result<number, AppError> {
  if (context.output !== "text") {
    printJsonOrYaml(context, {
      revoked: all.filter(isCertificateEntry).map(({ name, serial }) => ({ name, serial })),
      nodes: outcomes.map(({ node, told, lacks }) => ({
        node: node.label,
        heard: lacks.length === 0,
        ...(told.ok ? { answer: told.value } : { error: told.error.message }),
      })),
    });
  } else if (outcomes.length === 0)
    context.io.out("the local node list is empty; each node receives the revocations when it is enrolled\n");
  const outstanding = outcomes.filter(({ lacks }) => lacks.length > 0);
  if (outstanding.length === 0) return ok(cctlExitCodes.done);
  const areAllUnreachable = outstanding.every(({ told }) => !told.ok && told.error.code === "unreachable");
  const holders = formatCertificateHolders(outstanding.flatMap(({ lacks }) => lacks));
  const code = context.io.signal.aborted ? "interrupted" : areAllUnreachable ? "unreachable" : "not-all";
  return fail(
    code,
    `the revoked certificates of ${holders} may still be accepted by ${formatKnownNodeList(outstanding)}`,
    {
      hint: `run \`cctl pki revoke\` to resend the revocations (your next command to each node also does); ${formatForgetNodeHint(outstanding)}`,
    },
  );
}

/**
 * Sends all revocations to a newly claimed node, whatever the store has recorded. A re-keyed node keeps its fingerprint
 * but may have a new database.
 */
export async function sendRevocationsAfterClaim(context: CctlContext, node: PinnedNode): Promise<void> {
  const ledger = await readCertificateLedger(context.store);
  if (ledger.ok && listRevokedCertificates(ledger.value).length === 0) return;
  const reset = await updateCertificateLedger(context, (now) => withRevocationsUndelivered(now, node.fingerprint));
  const sent = reset.ok
    ? await createRevocationSyncHook(context, node, () =>
        createNodeClient(context, node.address, { isUpgrading: true }),
      )("")
    : reset;
  if (sent.ok) return;
  context.io.err(
    `cctl: warning: failed to send the certificate revocations to the node: ${escapeControlChars(formatErrorOnOneLine(sent.error))}\n`,
  );
}
