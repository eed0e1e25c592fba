/** The TLS settings of the API port. */
import { constants } from "node:crypto";
import type { TlsOptions } from "node:tls";

export const TLS_SETTINGS: TlsOptions = {
  minVersion: "TLSv1.3",
  maxVersion: "TLSv1.3",
  ALPNProtocols: ["http/1.1"],
  requestCert: true,
  // The runtime would verify by its own rules, even before a CA is pinned. The authenticator checks each request
  // instead.
  rejectUnauthorized: false,
  // A resumed session would carry an old identity without presenting a certificate.
  secureOptions: constants.SSL_OP_NO_TICKET,
};
