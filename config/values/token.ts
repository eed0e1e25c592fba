import { LineCounter } from "yaml";
import { parseYamlStream } from "../yaml/compose.ts";
import { loadNodeZlib } from "../../lib/core/builtin.ts";
import { Secret } from "../../lib/core/secret.ts";
import type { CertificateId } from "../../lib/pki/model.ts";
import { parseIp } from "./ip.ts";
import { K0S_KUBELET_DIRECTORY } from "../kubernetes/kubelet-directory.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import { getValueAtPath } from "../path.ts";

export interface JoinToken {
  /** The public part of the token, which identifies it in the cluster's token list. */
  readonly id: string;
  readonly role: "worker" | "controller";
  /** The bearer token that is sent to the cluster: the public ID, a dot and the secret. */
  readonly bearer: Secret;
  /** The URL to join through. It has the API server's port for workers and the k0s API port for controllers. */
  readonly server: string;
  /** The cluster CA in PEM. Absent if the token has no CA data. */
  readonly certificateAuthority?: string;
  /** The cluster's kubelet directory. A token names it only if it is not k0s's own. */
  readonly kubeletDirectory: string;
  /** The values that the cluster has instead of the defaults. Absent in the tokens of releases before 0.3. */
  readonly inherited?: Readonly<Record<string, unknown>>;
  /** The operator certificates that were revoked on the controller when it created the token. */
  readonly revoked: readonly CertificateId[];
  /** The time of the cluster's last restore. Absent if there was none, and in the tokens of older releases. */
  readonly restoredAtMs?: number;
}

/** The name of the kubeconfig extension in which a controller passes cluster settings to a joining node. */
export const JOIN_TOKEN_EXTENSION = "corium";

const ROLES: ReadonlyMap<string, JoinToken["role"]> = new Map([
  ["kubelet-bootstrap", "worker"],
  ["controller-bootstrap", "controller"],
]);

/**
 * Parses a k0s join token, which is a gzipped kubeconfig in base64. Returns undefined if it is invalid. The token's
 * content is never quoted in messages.
 */
export function parseJoinToken(text: string): JoinToken | undefined {
  const decoded = decodeJoinToken(text);
  return "why" in decoded ? undefined : decoded;
}

/** Decodes a k0s join token, or returns the reason why it is invalid. */
export function decodeJoinToken(text: string): JoinToken | { readonly why: string } {
  // Editors and `base64` wrap long lines, while the stored token is a single line (k0s/fill.ts).
  const base64 = text.replace(/\s+/g, "");
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(base64)) return { why: "the token is not base64" };
  let kubeconfig: unknown;
  try {
    const plain = loadNodeZlib().gunzipSync(Buffer.from(base64, "base64"), { maxOutputLength: 1024 * 1024 });
    const composed = parseYamlStream(plain.toString("utf8"), new LineCounter(), (document) => document);
    const [document, ...others] = composed.kind === "composed" ? composed.documents : [];
    if (document === undefined || others.length > 0 || document.errors.length > 0) return { why: NO_KUBECONFIG };
    kubeconfig = document.toJS({ maxAliasCount: 0 });
  } catch (thrown) {
    // gzip has its checksum at the end, so a truncated token fails with Z_BUF_ERROR.
    const isTruncated = thrown instanceof Error && "code" in thrown && thrown.code === "Z_BUF_ERROR";
    return { why: isTruncated ? "the token is truncated" : NO_KUBECONFIG };
  }
  if (base64.length % 4 !== 0) return { why: "the token is truncated" };
  const server = getValueAtPath(kubeconfig, ["clusters", 0, "cluster", "server"]);
  const authority = getValueAtPath(kubeconfig, ["clusters", 0, "cluster", "certificate-authority-data"]);
  const role = ROLES.get(currentUser(kubeconfig) ?? "");
  const secret = getValueAtPath(kubeconfig, ["users", 0, "user", "token"]);
  if (role === undefined) return { why: `the token's kubeconfig user is not ${[...ROLES.keys()].join(" or ")}` };
  if (typeof server !== "string" || !isJoinUrl(server))
    return { why: "the token's kubeconfig has no valid server URL" };
  const [bearerText, id] = typeof secret === "string" ? (/^([a-z0-9]{6})\.[a-z0-9]{16}$/.exec(secret) ?? []) : [];
  if (bearerText === undefined || id === undefined)
    return { why: "the token's kubeconfig has no valid bootstrap token" };
  const bearer = new Secret("join token", bearerText);
  const pem = typeof authority === "string" ? Buffer.from(authority, "base64").toString("utf8") : undefined;
  const settings = readClusterSettings(kubeconfig);
  return { id, role, bearer, server, ...settings, ...(pem === undefined ? {} : { certificateAuthority: pem }) };
}

function readClusterSettings(
  kubeconfig: unknown,
): Pick<JoinToken, "kubeletDirectory" | "inherited" | "revoked" | "restoredAtMs"> {
  const own = listAt(kubeconfig, ["extensions"]).find(
    (item) => getValueAtPath(item, ["name"]) === JOIN_TOKEN_EXTENSION,
  );
  const directory =
    getValueAtPath(own, ["extension", "realKubeletDirectory"]) ??
    getValueAtPath(own, ["extension", "kubeletDirectory"]);
  const revoked = listAt(own, ["extension", "revoked"]).flatMap((item) => {
    const [issuer, serial] = [getValueAtPath(item, ["issuer"]), getValueAtPath(item, ["serial"])];
    return typeof issuer === "string" && typeof serial === "string" ? { issuer, serial } : [];
  });
  const restoredAtMs = getValueAtPath(own, ["extension", "restoredAtMs"]);
  const inherited = getValueAtPath(own, ["extension", "inherited"]);
  return {
    ...(typeof inherited === "object" && inherited !== null && { inherited: { ...inherited } }),
    kubeletDirectory: typeof directory === "string" ? directory : K0S_KUBELET_DIRECTORY,
    revoked,
    ...(typeof restoredAtMs === "number" && { restoredAtMs }),
  };
}

function listAt(value: unknown, path: readonly string[]): readonly unknown[] {
  const found = getValueAtPath(value, path);
  return Array.isArray(found) ? found : [];
}

/** The reason to report when a join token has no usable CA certificate. */
export const TOKEN_WITHOUT_CA_REASON = "the token contains no cluster CA certificate";
const NO_KUBECONFIG = "the token does not contain a compressed kubeconfig";

const isJoinUrl = (text: string): boolean => /^https:\/\/[^\s/]+/.test(text) && URL.canParse(text);

/** Returns the user of the current context, whose name determines the token's role. */
function currentUser(kubeconfig: unknown): string | undefined {
  const current = getValueAtPath(kubeconfig, ["current-context"]);
  const list = listAt(kubeconfig, ["contexts"]);
  const context = list.find((item) => getValueAtPath(item, ["name"]) === current) ?? list[0];
  const user = getValueAtPath(context, ["context", "user"]) ?? getValueAtPath(kubeconfig, ["users", 0, "name"]);
  return typeof user === "string" ? user : undefined;
}

/**
 * Returns a warning if the token's server differs from the cluster endpoint. The token may be for another cluster, or
 * just use another route to the same one.
 */
export function checkTokenServerMatchesEndpoint(
  { server }: JoinToken,
  endpoint: string | undefined,
): ValidationProblem | undefined {
  const host = new URL(server).hostname;
  return endpoint === undefined || isSameHost(host, endpoint)
    ? undefined
    : crossFieldValidationMessages.tokenServer(host, endpoint);
}

/** Compares hostnames as text and IP addresses by value, so that `fd00::1` equals `[fd00:0::1]`. */
function isSameHost(a: string, b: string): boolean {
  const [x, y] = [a, b].map((host) => parseIp(host.replace(/^\[|\]$/g, "")));
  if (x === undefined || y === undefined) return a.toLowerCase() === b.toLowerCase();
  return x.family === y.family && x.value === y.value;
}
