/** Manages the certificates under <data-dir>/pki. Like k0s, it reissues a certificate that lacks a required name. */
import { existsSync } from "node:fs";
import { generateKeyPairSync } from "node:crypto";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { renderSimKubeConfig } from "./api-client.ts";
import {
  createSimAuthority,
  issueSimCertificate,
  loadOrCreateCertKeyPair,
  readCertKeyPair,
  listCertificateSans,
  writeCertKeyPair,
  type PemCertKeyPair,
} from "./certificates.ts";
import type { SimClusterConfig } from "./config.ts";
import { listAtPath, numberAtPath, stringAtPath, stripPortFromAddress } from "./config-values.ts";
import { writeSimFileAtomically } from "./write-atomic.ts";

export interface SimClusterPki {
  readonly ca: PemCertKeyPair;
  readonly server: PemCertKeyPair;
  readonly joinApi: PemCertKeyPair;
}

/**
 * Returns the names for the API server's certificate: api.address, externalAddress, sans, the VIPs, local addresses and
 * the Service's DNS names.
 */
export function listRequiredSans(config: SimClusterConfig, hostname: string): readonly string[] {
  const instances = listAtPath(config, "spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances");
  const vips = instances
    .flatMap((instance) => listAtPath(instance, "virtualIPs"))
    .map((cidr) => String(cidr).split("/")[0] ?? "");
  const local = Object.values(networkInterfaces()).flatMap((rows) =>
    (rows ?? []).map((row) => row.address.split("%")[0] ?? ""),
  );
  const external = stripPortFromAddress(stringAtPath(config, "spec", "api", "externalAddress"));
  const domain = stringAtPath(config, "spec", "network", "clusterDomain");
  const names = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    `kubernetes.default.svc.${domain}`,
    "localhost",
  ];
  const configured = listAtPath(config, "spec", "api", "sans").map(String);
  const all = [
    ...names,
    hostname,
    "127.0.0.1",
    stringAtPath(config, "spec", "api", "address"),
    external,
    ...configured,
    ...vips,
    ...local,
  ];
  return [...new Set(all.filter((name) => name !== ""))];
}

export async function prepareSimPki(
  dataDir: string,
  config: SimClusterConfig,
  hostname: string,
): Promise<SimClusterPki> {
  const pki = join(dataDir, "pki");
  const ca = await loadOrCreateCertKeyPair(join(pki, "ca"), () => createSimAuthority("kubernetes-ca"));
  await loadOrCreateCertKeyPair(join(pki, "front-proxy-ca"), () => createSimAuthority("kubernetes-front-proxy-ca"));
  await loadOrCreateCertKeyPair(join(pki, "etcd/ca"), () => createSimAuthority("etcd-ca"));
  if (!existsSync(join(pki, "sa.key"))) {
    const keys = generateKeyPairSync("ec", { namedCurve: "P-256" });
    writeSimFileAtomically(join(pki, "sa.key"), keys.privateKey.export({ type: "pkcs8", format: "pem" }), 0o640);
    writeSimFileAtomically(join(pki, "sa.pub"), keys.publicKey.export({ type: "spki", format: "pem" }), 0o640);
  }
  const sans = listRequiredSans(config, hostname);
  const server = await ensureCertificateWithSans(join(pki, "server"), ca, "kubernetes", sans);
  const joinApi = await ensureCertificateWithSans(join(pki, "k0s-api"), ca, "k0s-api", sans);
  const admin = await loadOrCreateCertKeyPair(join(pki, "admin"), () =>
    issueSimCertificate(ca, { commonName: "kubernetes-admin", organization: "system:masters" }),
  );
  const port = numberAtPath(config, 6443, "spec", "api", "port");
  const adminConf = renderSimKubeConfig(
    { server: `https://localhost:${port}`, ca: ca.cert, user: "user", ...admin },
    "Default",
    "local",
  );
  writeSimFileAtomically(join(pki, "admin.conf"), adminConf, 0o600);
  return { ca, server, joinApi };
}

export async function ensureCertificateWithSans(
  base: string,
  ca: PemCertKeyPair,
  commonName: string,
  sans: readonly string[],
): Promise<PemCertKeyPair> {
  const existing = readCertKeyPair(base);
  const existingSans = new Set(existing === undefined ? [] : listCertificateSans(existing.cert));
  if (existing !== undefined && sans.every((name) => existingSans.has(name))) return existing;
  const pair = await issueSimCertificate(ca, { commonName, organization: "kubernetes", sans });
  writeCertKeyPair(base, pair);
  return pair;
}
