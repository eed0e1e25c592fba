import { z } from "zod";

import type { OperatorKubeconfigsReport } from "../../../api/kubeconfigs.ts";
import { REVOKE_CERTIFICATES_ROUTE, type RevokeAnswer, type RevokedAnswer } from "../../../api/revocation.ts";
import { syncRevokedSshKeys } from "../../../apply/revoked-ssh-keys.ts";
import { formatNameList } from "../../../lib/core/name-list.ts";
import { parseOperatorCa } from "../../../lib/pki/authority.ts";
import { normalizeCertificateSerial } from "../../../lib/pki/serial.ts";
import { withTimeoutFallback } from "../../node/deadline.ts";
import { removeGrantsOfRevokedOperators } from "../../node/identity/kubeconfig-grants.ts";
import { requireController } from "../controller.ts";
import { formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { isCallerAmong, revokeAndDisconnect } from "../revocations.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_DOCUMENT_BODY_BYTES, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";

const MAX_CERTIFICATES_PER_REQUEST = 5_000;
/** The audit log has one line per request, which lists at most this many serial numbers. */
const MAX_AUDITED_SERIALS = 8;
/** cctl sends missed revocations before other requests, which must not wait long for a Kubernetes that is down. */
const KUBECONFIGS_TIMEOUT_MS = 8_000;

export const certificateSchema = z.strictObject({
  serial: z
    .string()
    .refine((text) => normalizeCertificateSerial(text) !== undefined, "expected a hexadecimal serial number"),
  issuer: z.string().min(1).max(1024).optional(),
});
const revokeSchema = z.strictObject({
  certificates: z
    .array(certificateSchema)
    .min(1)
    .max(MAX_CERTIFICATES_PER_REQUEST)
    .meta({
      description: `up to ${MAX_CERTIFICATES_PER_REQUEST} certificates, each with its hexadecimal serial and, unless the node's CA issued it, its issuer (RFC 4514)`,
    }),
});
type RevokeRequest = z.output<typeof revokeSchema>;

export const CERTIFICATE_REVOCATION_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "revokeCertificates",
    method: "POST",
    path: REVOKE_CERTIFICATES_ROUTE,
    role: "admin",
    summary: "Revoke client certificates and close their connections; callers cannot revoke their own certificate",
    refuses: {
      409: "the list includes the caller's own certificate (own-certificate), or the node has no operator CA",
      503: "the revocations are recorded, but the SSH daemon could not be given them",
    },
    schema: revokeSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: handleRevoke,
  }),
  {
    id: "listRevoked",
    method: "GET",
    path: "/v1/ca/revoked",
    role: "admin",
    summary: "List the certificates revoked on this node, with their revocation times",
    run({ services }) {
      const revoked = services.state.claim
        .revoked()
        .map(({ issuer, serial, atMs }) => ({ issuer, serial, at: new Date(atMs).toISOString() }));
      return jsonResponse(200, { revoked } satisfies RevokedAnswer);
    },
  },
];

/**
 * There is no await between checking the caller and writing the revocation, so if two admins revoke each other, one of
 * them keeps access.
 */
async function handleRevoke({
  services,
  body,
  requestContext,
  note,
  isStillAllowed,
}: RouteContext<RevokeRequest>): Promise<RouteResult<"revokeCertificates">> {
  if (!isStillAllowed())
    return problem(401, "the client certificate has been revoked or is no longer trusted", { reason: "revoked" });
  const authority = parseOperatorCa(services.state.claim.get()?.operatorCA ?? "");
  if (!authority.ok) return problem(409, "this node has no operator CA; claim it first", { reason: "unclaimed" });
  const toRevoke = body.certificates.map(({ serial, issuer = authority.value.subject }) => ({
    issuer,
    serial: normalizeCertificateSerial(serial) ?? serial,
  }));
  if (isCallerAmong({ services, requestContext }, toRevoke)) {
    const error =
      "cannot revoke the certificate used for this request, so nothing was revoked; use another admin certificate";
    return problem(409, error, { reason: "own-certificate" });
  }
  const { added, ended } = revokeAndDisconnect(services, toRevoke);
  const serials = added.map(({ serial }) => serial);
  note(added.length === 0 ? "already revoked" : `revoked ${formatNameList(serials, MAX_AUDITED_SERIALS)}`);
  const kept = services.install === undefined;
  const synced = await syncRevokedSshKeys(services);
  if (!synced.ok) return problem(503, formatErrorForResponse(synced.error), { reason: "not-written" });
  const kubeconfigs = await revokeKubeconfigs(services);
  const response: RevokeAnswer = { added: added.length, ended, kept };
  return jsonResponse(200, { ...response, ...(kubeconfigs && { kubeconfigs }) });
}

/** The kubeconfig watch finishes what fails here. */
async function revokeKubeconfigs(services: ApiServices): Promise<OperatorKubeconfigsReport | undefined> {
  if (services.kubeconfigs === undefined || !requireController(services).ok) return undefined;
  return withTimeoutFallback(removeGrantsOfRevokedOperators(services, services.kubeconfigs), KUBECONFIGS_TIMEOUT_MS, {
    revoked: [],
    remaining: [],
    problem: "the Kubernetes API did not respond in time",
  });
}
