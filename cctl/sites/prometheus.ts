/** Builds the Prometheus configuration that `cctl pki export` prints, and the file of certificates that it trusts. */
import { X509Certificate } from "node:crypto";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { COMMON_NODE_SERVER_NAME } from "../../lib/pki/model.ts";
import type { CctlStore } from "../store/store.ts";

export interface ScrapeTarget {
  readonly address: string;
  readonly labels: { readonly node: string; readonly cluster?: string };
  /** Undefined if no export has reached the node yet. */
  readonly pem: string | undefined;
}

/**
 * Adds certificates to the file, and returns its content by fingerprint. Earlier ones stay while their nodes are known,
 * so that exporting one node, or exporting while a site is down, does not stop the scrapes of the others.
 */
export async function updateTrustedCertificates(
  store: CctlStore,
  added: readonly string[],
): Promise<Result<ReadonlyMap<string, string>, AppError>> {
  const [pins, text] = [await store.nodes(), await store.readText("nodeCertificates")];
  if (!pins.ok) return pins;
  if (!text.ok) return text;
  const known = new Set(pins.value.map(({ fingerprint }) => fingerprint));
  const earlier = text.value?.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  const entries = [...earlier, ...added].map((pem) => [fingerprintOfPem(pem) ?? "", `${pem.trim()}\n`] as const);
  const trusted = new Map(entries.filter(([fingerprint]) => known.has(fingerprint)));
  const written = await store.write("nodeCertificates", [...trusted.values()].join(""));
  return written.ok ? ok(trusted) : written;
}

export const listServerNames = ({ subjectAltName = "" }: X509Certificate): readonly string[] =>
  subjectAltName.split(", ").flatMap((entry) => /^DNS:([\w.-]+)$/.exec(entry)?.[1] ?? []);

/** An older certificate without the common name ends with the node's first host name, which other nodes may share. */
function selectServerName({ pem }: ScrapeTarget): string {
  const names = pem === undefined ? [] : listServerNames(new X509Certificate(pem));
  return names.find((name) => name === COMMON_NODE_SERVER_NAME) ?? names.at(-1) ?? COMMON_NODE_SERVER_NAME;
}

/** Builds one job for each server name, because a job can verify only one. */
export const buildScrapeJobs = (
  store: CctlStore,
  targets: readonly ScrapeTarget[],
  jobSuffix: string,
): readonly object[] =>
  [...Map.groupBy(targets, selectServerName)].map(([serverName, own]) => ({
    job_name: (serverName === COMMON_NODE_SERVER_NAME ? "corium" : `corium-${serverName}`) + jobSuffix,
    scheme: "https",
    tls_config: {
      ca_file: store.path("nodeCertificates"),
      server_name: serverName,
      cert_file: store.path("certificate"),
      key_file: store.path("key"),
    },
    static_configs: own.map(({ address, labels }) => ({ targets: [address], labels })),
  }));
