/**
 * Verifies servers against additional certificates in the way that Go does, so that Corium trusts the same servers as
 * k0s, Helm and containerd.
 */
import { checkServerIdentity, type PeerCertificate, rootCertificates } from "node:tls";

export interface FetchTlsOptions extends BunFetchRequestInitTLS {
  /** Lets a chain end at any trusted certificate instead of only at a self-signed one. Bun's types omit this option. */
  readonly allowPartialTrustChain?: boolean;
}

/**
 * Calls `send` with TLS options that trust the public CAs and each certificate in `trust`, which may be a root CA, an
 * issuing CA or the server's own certificate. `send` may be called twice, but at most one call gets past the handshake.
 */
export async function fetchWithTrust(
  trust: string | undefined,
  send: (tls: FetchTlsOptions) => Promise<Response>,
): Promise<Response> {
  if (trust === undefined || trust === "") return send({ rejectUnauthorized: true });
  const tls = { rejectUnauthorized: true, ca: [...rootCertificates, trust] };
  let matchesOnlyCommonName = false;
  const checkAltNames = (hostname: string, certificate: PeerCertificate): Error | undefined => {
    const error = checkServerIdentity(hostname, { ...certificate, subject: { ...certificate.subject, CN: "" } });
    matchesOnlyCommonName = error !== undefined && checkServerIdentity(hostname, certificate) === undefined;
    return error;
  };
  try {
    return await send({ ...tls, allowPartialTrustChain: true, checkServerIdentity: checkAltNames });
  } catch (thrown) {
    if (!matchesOnlyCommonName) throw thrown;
    // Go refuses a certificate that names the host only in its common name. Released nodes accept one whose chain ends
    // at a trusted root, so that case alone keeps working.
    return send(tls).catch((again: unknown) => Promise.reject(isMissingIssuer(again) ? thrown : again));
  }
}

const isMissingIssuer = (thrown: unknown): boolean =>
  thrown instanceof Error && "code" in thrown && /^UNABLE_TO_|^SELF_SIGNED_/.test(String(thrown.code));
