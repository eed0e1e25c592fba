import { x509 } from "./x509.ts";

/** Returns the IP addresses that a PEM certificate request names, or undefined if it is invalid. */
export function parseRequestedIps(pem: string): readonly string[] | undefined {
  try {
    return new x509.Pkcs10CertificateRequest(pem).extensions
      .flatMap((extension) => (extension instanceof x509.SubjectAlternativeNameExtension ? extension.names.items : []))
      .flatMap(({ type, value }) => (type === "ip" ? value : []));
  } catch {
    return undefined;
  }
}
