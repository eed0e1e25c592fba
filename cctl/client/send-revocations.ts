/**
 * Delivers certificate revocations that a node missed while it was unreachable, before any other request that an admin
 * of this cctl store makes to it.
 */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { REVOKE_CERTIFICATES_ROUTE, type RevokeAnswer, type RevokeCertificatesBody } from "../../api/revocation.ts";
import { isCertificateEntry } from "../../api/revoked-keys.ts";
import { type AppError, formatErrorOnOneLine, hasErrorCode } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { CertificateId } from "../../lib/pki/model.ts";
import type { ClientContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatNodeNameAndAddress, type PinnedNode, stripNodeNameFromError } from "../store/pins.ts";
import { readCertificateLedger, updateCertificateLedger } from "../store/revocation-ledger.ts";
import {
  listRevokedCertificates,
  revocationsMissedByNode,
  formatCertificateHolders,
  withRevocationsDelivered,
} from "../store/revocation-model.ts";

interface PostClient {
  readonly post: (
    path: typeof REVOKE_CERTIFICATES_ROUTE,
    body: RevokeCertificatesBody,
  ) => Promise<Result<{ readonly json: RevokeAnswer }, AppError>>;
}

/**
 * Creates a client that skips the version skew check, so that no node misses a revocation for being too new for this
 * cctl.
 */
export type RevocationClientFactory = () => Promise<Result<PostClient, AppError>>;

/** Sends revoked certificates to a node. Prints nothing and does not update the cctl store. */
export async function sendRevocations(
  connect: RevocationClientFactory,
  entries: readonly CertificateId[],
): Promise<Result<RevokeAnswer, AppError>> {
  const client = await connect();
  if (!client.ok) return client;
  const body: RevokeCertificatesBody = { certificates: entries.map(({ issuer, serial }) => ({ issuer, serial })) };
  const response = await client.value.post(REVOKE_CERTIFICATES_ROUTE, body);
  return response.ok ? ok(response.value.json) : response;
}

/** The request that follows will hit these errors too and report them itself. */
const ERRORS_REPORTED_BY_NEXT_REQUEST: readonly ErrorCode[] = ["not-authorised", "wrong-peer", "locked"];

/**
 * Returns a hook that the client calls before each request, and that sends missed revocations once. If the node is
 * unreachable, the hook's error replaces the request's, so the user does not wait for two timeouts. Other failures are
 * only warnings.
 */
export function createRevocationSyncHook(
  context: ClientContext,
  node: PinnedNode,
  connect: RevocationClientFactory,
): (path: string) => Promise<Result<void, AppError>> {
  let once: Promise<Result<void, AppError>> | undefined;
  return async (path) => {
    if (path === REVOKE_CERTIFICATES_ROUTE) return ok(undefined);
    const result = await (once ??= sendMissedRevocations(context, node, connect));
    if (!result.ok) once = undefined;
    return result;
  };
}

async function sendMissedRevocations(
  context: ClientContext,
  node: PinnedNode,
  connect: RevocationClientFactory,
): Promise<Result<void, AppError>> {
  const report = (text: string): Result<void, AppError> => {
    context.notify(escapeControlChars(text));
    return ok(undefined);
  };
  const ledger = await readCertificateLedger(context.store);
  if (!ledger.ok) return report(`warning: ${formatErrorOnOneLine(ledger.error)}`);
  const missed = revocationsMissedByNode(ledger.value, node.fingerprint);
  if (missed.length === 0) return ok(undefined);
  const [label, holders, all] = [
    node.name ?? node.address,
    formatCertificateHolders(missed),
    listRevokedCertificates(ledger.value),
  ];
  const kind = missed.every(isCertificateEntry) ? "certificates" : "keys";
  const sent = await sendRevocations(connect, all);
  if (!sent.ok) {
    if (hasErrorCode(sent.error, "unreachable", "interrupted")) return sent;
    if (ERRORS_REPORTED_BY_NEXT_REQUEST.includes(sent.error.code)) return ok(undefined);
    const reason = formatErrorOnOneLine(stripNodeNameFromError(formatNodeNameAndAddress(node), sent.error));
    return report(`warning: failed to notify ${label} that these ${kind} are revoked: ${holders}; ${reason}`);
  }
  if (sent.value.added > 0) report(`notified ${label} that these ${kind} are revoked: ${holders}`);
  if (!sent.value.kept) return ok(undefined);
  const recorded = await updateCertificateLedger(context, (now) =>
    withRevocationsDelivered(now, all, [node.fingerprint]),
  );
  return recorded.ok ? recorded : report(`warning: ${formatErrorOnOneLine(recorded.error)}`);
}
