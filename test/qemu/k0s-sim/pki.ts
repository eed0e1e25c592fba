/** Manages the certificates under <data-dir>/pki. Like k0s, it reissues a certificate that lacks a required name. */
import { existsSync } from "node:fs";
import { generateKeyPairSync } from "node:crypto";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { kubeConfigYaml } from "./api-client.ts";
import { createAuthority, issue, keepPair, readPair, sansOf, writePair, type Pair } from "./certificates.ts";
import type { ClusterConfig } from "./config.ts";
import { listAt, numberAt, textAt, hostIn } from "./config-values.ts";
import { writeWhole } from "./write-whole.ts";

export interface Pki {
  readonly ca: Pair;
  readonly server: Pair;
  readonly joinApi: Pair;
}

/**
 * Returns the names for the API server's certificate: api.address, externalAddress, sans, the VIPs, local addresses and
 * the Service's DNS names.
 */
export function wantedSans(config: ClusterConfig, hostname: string): readonly string[] {
  const instances = listAt(config, "spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances");
  const vips = instances
    .flatMap((instance) => listAt(instance, "virtualIPs"))
    .map((cidr) => String(cidr).split("/")[0] ?? "");
  const local = Object.values(networkInterfaces()).flatMap((rows) =>
    (rows ?? []).map((row) => row.address.split("%")[0] ?? ""),
  );
  const external = hostIn(textAt(config, "spec", "api", "externalAddress"));
  const domain = textAt(config, "spec", "network", "clusterDomain");
  const names = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    `kubernetes.default.svc.${domain}`,
    "localhost",
  ];
  const configured = listAt(config, "spec", "api", "sans").map(String);
  const all = [
    ...names,
    hostname,
    "127.0.0.1",
    textAt(config, "spec", "api", "address"),
    external,
    ...configured,
    ...vips,
    ...local,
  ];
  return [...new Set(all.filter((name) => name !== ""))];
}

export async function preparePki(dataDir: string, config: ClusterConfig, hostname: string): Promise<Pki> {
  const pki = join(dataDir, "pki");
  const ca = await keepPair(join(pki, "ca"), () => createAuthority("kubernetes-ca"));
  await keepPair(join(pki, "front-proxy-ca"), () => createAuthority("kubernetes-front-proxy-ca"));
  await keepPair(join(pki, "etcd/ca"), () => createAuthority("etcd-ca"));
  if (!existsSync(join(pki, "sa.key"))) {
    const keys = generateKeyPairSync("ec", { namedCurve: "P-256" });
    writeWhole(join(pki, "sa.key"), keys.privateKey.export({ type: "pkcs8", format: "pem" }), 0o640);
    writeWhole(join(pki, "sa.pub"), keys.publicKey.export({ type: "spki", format: "pem" }), 0o640);
  }
  const sans = wantedSans(config, hostname);
  const server = await withSans(join(pki, "server"), ca, "kubernetes", sans);
  const joinApi = await withSans(join(pki, "k0s-api"), ca, "k0s-api", sans);
  const admin = await keepPair(join(pki, "admin"), () =>
    issue(ca, { commonName: "kubernetes-admin", organization: "system:masters" }),
  );
  const port = numberAt(config, 6443, "spec", "api", "port");
  const adminConf = kubeConfigYaml(
    { server: `https://localhost:${port}`, ca: ca.cert, user: "user", ...admin },
    "Default",
    "local",
  );
  writeWhole(join(pki, "admin.conf"), adminConf, 0o600);
  return { ca, server, joinApi };
}

export async function withSans(base: string, ca: Pair, commonName: string, sans: readonly string[]): Promise<Pair> {
  const existing = readPair(base);
  const existingSans = new Set(existing === undefined ? [] : sansOf(existing.cert));
  if (existing !== undefined && sans.every((name) => existingSans.has(name))) return existing;
  const pair = await issue(ca, { commonName, organization: "kubernetes", sans });
  writePair(base, pair);
  return pair;
}
