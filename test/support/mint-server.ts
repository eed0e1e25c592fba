import { type ServerCertificateOptions, createSelfSignedServerCertificate } from "../../lib/pki/issue.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";

/**
 * Creates a server certificate like those of the first release: it has only the hostname as its name, and is valid from
 * one day earlier.
 */
export const createLegacyServerCertificate = (input: ServerCertificateOptions): Promise<CertificateAndKey> =>
  createSelfSignedServerCertificate(input, { name: input.hostname, also: [], notBeforeMs: input.nowMs - 86_400_000 });
