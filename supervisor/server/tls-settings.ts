/** The TLS settings of the API port. */
import { constants } from "node:crypto";
import type { TlsOptions } from "node:tls";

export const TLS_SETTINGS: TlsOptions = {
  minVersion: "TLSv1.3",
  maxVersion: "TLSv1.3",
  ALPNProtocols: ["http/1.1"],
  requestCert: true,
  // The runtime would judge by its own rules and before a CA is pinned; `door` judges each request.
  rejectUnauthorized: false,
  // A resumed session would show an old identity without any certificate.
  secureOptions: constants.SSL_OP_NO_TICKET,
};
