/** Applies revocations to the API's open connections. No request may revoke the certificate that it was made with. */
import type { CertificateId } from "../../lib/pki/model.ts";
import { recordRevocations } from "../../state/revocations.ts";
import type { AuthenticatedConnection } from "./connections.ts";
import { type ErrorResponse, problem } from "./problem.ts";
import type { RouteContext } from "./route.ts";
import type { ApiServices } from "./services.ts";

type Request = Pick<RouteContext, "services" | "requestContext">;

const listConnectionsOf = (
  { connections }: ApiServices,
  certificates: readonly CertificateId[],
): readonly AuthenticatedConnection[] =>
  connections
    .certified()
    .filter(({ identity }) =>
      certificates.some(({ issuer, serial }) => issuer === identity.issuer && serial === identity.serial),
    );

export const isCallerAmong = ({ services, requestContext }: Request, certificates: readonly CertificateId[]): boolean =>
  listConnectionsOf(services, certificates).some(({ number }) => number === requestContext.connection);

/** Returns the certificates that were not revoked before, and the number of connections that were closed. */
export function revokeAndDisconnect(
  services: ApiServices,
  certificates: readonly CertificateId[],
): { readonly added: readonly CertificateId[]; readonly ended: number } {
  const added = recordRevocations(services.state, certificates, services.host.clock.nowMs());
  const affected = listConnectionsOf(services, certificates);
  for (const connection of affected) connection.end();
  return { added, ended: affected.length };
}

/** Leaving the caller out of the list instead would readmit a certificate that may have been stolen. */
export function refuseIfBackupRevokesCaller(
  request: Request,
  revoked: readonly CertificateId[],
): ErrorResponse | undefined {
  if (!isCallerAmong(request, revoked)) return undefined;
  const message =
    "your client certificate is revoked in this backup, so the restore would lock you out; run `cctl pki issue` (requires the CA key), then the same command again";
  return problem(409, message, { reason: "own-certificate" });
}
