/** Keeps the grants of revocable kubeconfigs in the cluster. Runs on a controller. Listing starts no program. */
import { stringify } from "yaml";
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { issueClusterClientCert } from "../../lib/pki/issue-joining.ts";
import { runK0sCommand } from "../call.ts";
import { requestWithKubeconfig } from "../membership/query.ts";
import { ADMIN_KUBECONFIG_PATH, K0S_DATA_DIR } from "../paths.ts";
import { describeK0sFailure } from "../service/control.ts";
import { buildGrantBinding, formatBindingName, GRANT_KEY, parseGrantBinding } from "./binding.ts";
import { formatGrantSubject, type GrantRecord, type GrantStore, type NewGrant } from "./model.ts";
import { withSiteNames } from "./render.ts";

const BINDINGS_PATH = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
const REQUEST_LIMITS = { timeoutMs: 15_000, maxBytes: 16 * 1024 * 1024 } as const;

const encodeBase64 = (text: string): string => Buffer.from(text).toString("base64");

export const createGrantStore = (host: Host): GrantStore => ({
  async readAuthority() {
    const certificate = await readCaFile(host, "crt");
    return certificate.ok ? ok(encodeBase64(certificate.value)) : certificate;
  },
  async list() {
    const listed = await callBindingsApi(host, `?labelSelector=${encodeURIComponent(GRANT_KEY)}`);
    if (!listed.ok) return listed;
    const items = getValueAtPath(listed.value, ["items"]);
    if (!Array.isArray(items)) return fail("kubernetes", "the Kubernetes API did not return a list");
    return ok(items.flatMap((item) => parseGrantBinding(item) ?? []));
  },
  async issue(grant, server, clusterName = "corium") {
    const kubeconfig = await createKubeconfig(host, grant, server, clusterName);
    if (!kubeconfig.ok) return kubeconfig;
    const created = await callBindingsApi(host, "", buildGrantBinding(grant));
    return created.ok ? kubeconfig : created;
  },
  remove: (grants) => deleteBindings(host, grants),
});

async function readCaFile(host: Host, suffix: "crt" | "key"): Promise<Result<string, AppError>> {
  const text = await host.files.readText(`${K0S_DATA_DIR}/pki/ca.${suffix}`, { maxBytes: 64 * 1024 });
  return text.ok ? text : fail("kubeconfig", "failed to read the cluster's CA", { cause: text.error });
}

/** `k0s kubeconfig create` is not used, because it leaves the user's key in k0s's directory, and so in every backup. */
async function createKubeconfig(
  host: Host,
  grant: NewGrant,
  server: string,
  clusterName: string,
): Promise<Result<Secret, AppError>> {
  const [certificate, key] = await Promise.all([readCaFile(host, "crt"), readCaFile(host, "key")]);
  if (!certificate.ok) return certificate;
  if (!key.ok) return key;
  const name = formatGrantSubject(grant);
  const client = await issueClusterClientCert({
    authority: { certificate: certificate.value, privateKey: key.value },
    name,
    groups: [],
    nowMs: host.clock.nowMs(),
    notAfterMs: Date.parse(grant.expiresAt),
    random: host.random,
  }).catch(() => undefined);
  if (client === undefined) return fail("kubeconfig", `failed to sign a certificate with ${K0S_DATA_DIR}/pki/ca.key`);
  const user = {
    "client-certificate-data": encodeBase64(client.certificate),
    "client-key-data": encodeBase64(client.privateKey),
  };
  // The cluster and the context have the names that k0s gives them in its admin kubeconfig, which scripts may use.
  const config = {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "local", cluster: { server, "certificate-authority-data": encodeBase64(certificate.value) } }],
    contexts: [{ name: "Default", context: { cluster: "local", user: name } }],
    "current-context": "Default",
    users: [{ name, user }],
  };
  return ok(new Secret("kubeconfig", withSiteNames(stringify(config), clusterName)));
}

async function deleteBindings(host: Host, grants: readonly GrantRecord[]): Promise<Result<void, AppError>> {
  if (grants.length === 0) return ok(undefined);
  const names = grants.map(formatBindingName);
  const result = await runK0sCommand(host, ["kubectl", "delete", "clusterrolebinding", ...names, "--ignore-not-found"]);
  return result.exitCode === 0
    ? ok(undefined)
    : fail("kubernetes", `k0s kubectl delete: ${describeK0sFailure(result)}`);
}

async function callBindingsApi(host: Host, query: string, created?: object): Promise<Result<unknown, AppError>> {
  const response = await requestWithKubeconfig(host, ADMIN_KUBECONFIG_PATH, `${BINDINGS_PATH}${query}`, {
    ...REQUEST_LIMITS,
    ...(created && { post: JSON.stringify(created) }),
  });
  if (response === undefined) return fail("kubernetes", `${ADMIN_KUBECONFIG_PATH} is missing or invalid`);
  if (!response.ok) return fail("kubernetes", "the Kubernetes API is not responding", { cause: response.error });
  const { status, body } = response.value;
  const json = parseJson(new TextDecoder().decode(body));
  if (status === 200 || status === 201) return ok(json);
  const message = getValueAtPath(json, ["message"]);
  const reason = typeof message === "string" ? `: ${message}` : "";
  return fail("kubernetes", `the Kubernetes API responded with status ${status}${reason}`);
}
