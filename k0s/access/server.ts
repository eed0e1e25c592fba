/** Parses and rewrites the server URL of a kubeconfig, and checks it against the API server's certificate. */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { isMap, isScalar, isSeq, parseDocument } from "yaml";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";

export const API_SERVER_PORT = 6443;

/**
 * Parses `host`, `host:port`, `[v6]:port`, a bare IPv6 address, or an https URL of one of those. Returns undefined for
 * anything else.
 */
export function parseApiServerUrl(text: string): URL | undefined {
  const fullUrl = text.includes("://") ? text : `https://${isIP(text) === 6 ? `[${text}]` : text}`;
  if (!/^https:\/\/(?:[A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(?::\d{1,5})?\/?$/.test(fullUrl) || !URL.canParse(fullUrl)) {
    return undefined;
  }
  const url = new URL(fullUrl);
  if (url.port === "" && !/:443\/?$/.test(fullUrl)) url.port = String(API_SERVER_PORT);
  return url;
}

/** Formats a server URL as kubeconfigs write it, without a trailing slash. */
export const formatApiServerUrl = (url: URL): string => url.href.replace(/\/$/, "");

/** Returns a URL's host without the brackets around an IPv6 address. */
export const urlHostWithoutBrackets = (url: URL): string => url.hostname.replace(/^\[|\]$/g, "");

/**
 * Returns the kubeconfig with its server replaced, and the new server URL. `choose` receives the URL that k0s wrote.
 */
export function replaceKubeconfigServer(
  kubeconfig: Secret,
  choose: (original: URL) => URL,
): Result<{ readonly kubeconfig: Secret; readonly server: URL }, AppError> {
  const document = parseDocument(kubeconfig.reveal(), { version: "1.2" });
  const clusters = document.get("clusters");
  const first: unknown = isSeq(clusters) ? clusters.items[0] : undefined;
  const cluster = isMap(first) ? first.get("cluster") : undefined;
  const server = isMap(cluster) ? cluster.get("server", true) : undefined;
  const original = isScalar(server) ? parseApiServerUrl(String(server.value)) : undefined;
  if (original === undefined || !isMap(cluster)) {
    return fail("kubeconfig", "k0s kubeconfig admin did not print a valid kubeconfig");
  }
  const chosen = choose(original);
  cluster.set("server", formatApiServerUrl(chosen));
  const text = document.toString({ lineWidth: 0 });
  return ok({ kubeconfig: new Secret(kubeconfig.field, text), server: chosen });
}

/**
 * Checks whether a certificate is valid for a host. The result's `names` lists the certificate's subject alternative
 * names. Returns undefined if the certificate cannot be parsed.
 */
export function checkCertificateCoversHost(
  pem: string,
  host: string,
): { readonly isNamed: boolean; readonly names: string } | undefined {
  try {
    const certificate = new X509Certificate(pem);
    const found = isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host);
    const names = (certificate.subjectAltName ?? "").replaceAll(/(?:DNS|IP Address):/g, "");
    return { isNamed: found !== undefined, names };
  } catch {
    return undefined;
  }
}
