/**
 * Renders `trust` and `proxy` as files. They set the environment of k0s, which helm and containerd inherit, and Corium
 * reads them for its own requests.
 */
import type { Document } from "../../config/document.ts";
import { maskCidr, parseCidr } from "../../config/ip.ts";
import { readJoinToken } from "../../config/token.ts";
import { unitOf } from "../../k0s/argv.ts";
import { valueAt } from "../../k0s/merge.ts";
import { UNIT_FOLDER } from "../../k0s/paths.ts";
import type { Proxy } from "../../lib/core/ports.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { Secret } from "../../lib/core/secret.ts";
import { loginInUrl, OUTBOUND_FOLDER, PROXY_FILE } from "./passwords.ts";

/** The bundle needs a directory to itself, because Go treats every file there as certificates. */
const TRUST_DIRECTORY = `${OUTBOUND_FOLDER}/trust`;
export const TRUST_FILE = `${TRUST_DIRECTORY}/certificates.pem`;
export const DROP_IN = "60-corium-outbound.conf";
const NO_PROXY_FILE = "/run/corium/no-proxy.env";

export const WRITTEN_BY = "# Written by corium from the node's document.";

/**
 * The document does not say which networks the node is on, so they are looked up at every start of k0s. systemd rereads
 * the environment files for each command, and it turns `$$` into `$`.
 */
const PROXY_LINES = [
  `EnvironmentFile=${PROXY_FILE}`,
  `EnvironmentFile=-${NO_PROXY_FILE}`,
  `ExecStartPre=/bin/sh -c 'all=$$PROXY_EXCEPTIONS; for word in $$(ip -brief address); do case $$word in */*) all=$$all,$$word;; esac; done; echo NO_PROXY=$$all >${NO_PROXY_FILE}'`,
];

export function renderOutbound(document: Document): readonly RenderedFile[] {
  const { proxy, trust: { certificates } = {} } = document;
  const files: RenderedFile[] = [];
  const lines: string[] = [];
  if (certificates !== undefined) {
    files.push({ path: TRUST_FILE, mode: 0o644, content: certificates.join("") });
    lines.push(`Environment=SSL_CERT_DIR=/etc/ssl/certs:${TRUST_DIRECTORY}`);
  }
  if (proxy !== undefined) {
    // These variables go in a file because systemd shows `Environment=` to every user.
    const variable = (name: string, url?: string): readonly string[] =>
      url === undefined ? [] : [`${name}="${url.replace("://", () => `://${loginInUrl("proxy", proxy)}`)}"`];
    const variables = [
      ...variable("HTTP_PROXY", proxy.http),
      ...variable("HTTPS_PROXY", proxy.https),
      `PROXY_EXCEPTIONS="${listProxyExceptions(document).join(",")}"`,
    ];
    files.push({ path: PROXY_FILE, mode: 0o600, content: [WRITTEN_BY, ...variables, ""].join("\n") });
    lines.push(...PROXY_LINES);
  }
  if (files.length === 0) return [];
  const path = `${UNIT_FOLDER}/${unitOf(document)}.service.d/${DROP_IN}`;
  return [...files, { path, mode: 0o644, content: [WRITTEN_BY, "[Service]", ...lines, ""].join("\n") }];
}

/**
 * Lists the document's proxy exceptions plus all of the cluster's own addresses. An overlay's default route (prefix 0)
 * is not added.
 */
function listProxyExceptions({ proxy, cluster, network, join, ha, wireguard, k0s }: Document): readonly string[] {
  const patched = (...path: readonly string[]): unknown => valueAt(k0s.patch, ["spec", ...path]);
  const server = join?.token === undefined ? undefined : readJoinToken(join.token)?.server;
  const clusterExceptions = [
    "localhost",
    "127.0.0.0/8",
    "::1",
    ".svc",
    patched("network", "clusterDomain") ?? "cluster.local",
    patched("network", "podCIDR") ?? network.podCIDR,
    patched("network", "serviceCIDR") ?? network.serviceCIDR,
    patched("network", "dualStack", "IPv6podCIDR"),
    patched("network", "dualStack", "IPv6serviceCIDR"),
    patched("api", "externalAddress"),
    cluster.endpoint,
    URL.parse(server ?? "")?.hostname.replace(/^\[|\]$/g, ""),
    ha.virtualIP,
    ...(ha.unicastPeers ?? []),
    ...wireguard.flatMap(({ address, peers }) => [...address, ...peers.flatMap(({ allowedIPs }) => allowedIPs)]),
  ]
    // Drop values that are not addresses, because a patch or a token may contain any text.
    .filter((entry): entry is string => typeof entry === "string" && /^[\w.:/-]+$/.test(entry))
    .filter((entry) => parseCidr(entry)?.prefix !== 0)
    .map((entry) => maskCidr(entry.toLowerCase()));
  return [...new Set([...clusterExceptions, ...(proxy?.exceptions ?? [])])].toSorted();
}

/** Parses the proxy environment file, in which the password is already filled in. */
export function parseProxy(text: string): Proxy {
  const valueOf = (name: string): string | undefined => new RegExp(`^${name}="(.*)"$`, "m").exec(text)?.[1];
  const [http, https] = [valueOf("HTTP_PROXY"), valueOf("HTTPS_PROXY")];
  return {
    ...(http === undefined ? {} : { http: new Secret("proxy.http", http) }),
    ...(https === undefined ? {} : { https: new Secret("proxy.https", https) }),
    exceptions: valueOf("PROXY_EXCEPTIONS")?.split(",") ?? [],
  };
}
