/**
 * Queries the Kubernetes API with the credentials of this node's kubelet, for its own Node and whatever else it may
 * read. No program is started.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { Host, HttpClient, HttpRequest } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { ADMIN_KUBECONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../paths.ts";
import {
  type KubeconfigCredentials,
  type NodeMembershipStatus,
  type NodeReadinessReport,
  parseKubeconfigCredentials,
  type PemSource,
  extractPemBlock,
  parseNodeInternalIps,
  parseNodePressure,
  parseLeaseExpiryMs,
  membershipFromHttpStatus,
  parseNodeReadiness,
} from "./parse.ts";
import { type NodePod, parsePodPage } from "./pods.ts";

const MEMBERSHIP_TIMEOUT_MS = 10_000;
/** This timeout is short because a client is waiting for the response. */
const READINESS_TIMEOUT_MS = 4_000;
/** The default duration of a kubelet's Lease. A more recent Node status needs no Lease check. */
const RECENT_STATUS_MS = 40_000;
/** A page of a hundred typical pods exceeds the default limit of 1 MiB. */
const POD_PAGE_BYTES = 16 * 1024 * 1024;
/** Terminated pods are listed too, and Kubernetes keeps up to 12,500 of them. */
const MAX_POD_PAGES = 150;

type ApiResponse = Awaited<ReturnType<HttpClient>>;
interface KubeconfigRequest extends Pick<
  HttpRequest,
  "timeoutMs" | "post" | "isPatch" | "headers" | "take" | "signal" | "acceptsAnyName"
> {
  readonly maxBytes?: number;
  readonly serverHost?: string;
}

/**
 * Asks the cluster whether it still accepts this node. Returns undefined if that is unknown: there is no kubelet here,
 * no response, or an unexpected one. `onPressure` receives the pressure conditions from the same response.
 */
export async function queryClusterMembership(
  host: Host,
  node: string,
  onPressure?: (conditions: readonly string[]) => void,
): Promise<NodeMembershipStatus | undefined> {
  const response = await requestAsKubelet(host, nodePath(node), MEMBERSHIP_TIMEOUT_MS);
  if (response === undefined) return undefined;
  if (!response.ok) return response.error.code === "tls" ? "foreign" : undefined;
  const pressure = parseNodePressure(new TextDecoder().decode(response.value.body));
  if (pressure !== undefined) onPressure?.(pressure);
  return membershipFromHttpStatus(response.value.status);
}

/**
 * Reports whether the Node is ready in the boot `bootId`. Returns undefined if no kubelet here has joined a cluster.
 */
export async function queryNodeReadiness(
  host: Host,
  node: string,
  bootId: string,
): Promise<NodeReadinessReport | undefined> {
  const response = await requestAsKubelet(host, nodePath(node), READINESS_TIMEOUT_MS);
  if (response === undefined) return undefined;
  if (!response.ok) return { why: response.error.message };
  const report = parseNodeReadiness(response.value.status, new TextDecoder().decode(response.value.body), bootId);
  if (report.postedAtMs === undefined || host.clock.nowMs() - report.postedAtMs < RECENT_STATUS_MS) return report;
  // The Lease is checked because an unchanged status is posted only every five minutes, and nothing marks it stale
  // while no controller manager is the leader.
  const path = `/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/${node}`;
  const lease = await requestAsKubelet(host, path, READINESS_TIMEOUT_MS);
  const expiryMs = lease?.ok === true ? parseLeaseExpiryMs(new TextDecoder().decode(lease.value.body)) : undefined;
  if (expiryMs === undefined || expiryMs >= host.clock.nowMs()) return report;
  return {
    isReady: false,
    why: `the kubelet stopped reporting: its Lease expired at ${new Date(expiryMs).toISOString()}`,
  };
}

/** Lists the node's pods with the kubelet's credentials. Returns undefined if that fails. */
export async function queryNodePods(host: Host, node: string): Promise<readonly NodePod[] | undefined> {
  const first = `/api/v1/pods?fieldSelector=${encodeURIComponent(`spec.nodeName=${node}`)}&limit=100`;
  const request = { timeoutMs: READINESS_TIMEOUT_MS, maxBytes: POD_PAGE_BYTES };
  const pods: NodePod[] = [];
  for (let pages = 0, path = first; pages < MAX_POD_PAGES; pages += 1) {
    const response = await requestWithKubeconfig(host, KUBELET_KUBECONFIG_PATH, path, request);
    if (response?.ok !== true) break;
    const page = parsePodPage(response.value.status, new TextDecoder().decode(response.value.body));
    if (page === undefined) break;
    pods.push(...page.pods);
    if (page.next === "") return pods;
    path = `${first}&continue=${encodeURIComponent(page.next)}`;
  }
  return undefined;
}

/** Returns the internal IP addresses on the cluster's Node object for this node. */
export async function queryKubernetesNodeIps(host: Host, node: string): Promise<Result<readonly string[], AppError>> {
  const response = await requestAsKubelet(host, nodePath(node), MEMBERSHIP_TIMEOUT_MS);
  if (response === undefined) return fail("kubernetes", "the kubelet has not joined a cluster");
  if (!response.ok) return response;
  const { status, body } = response.value;
  if (status !== 200) return fail("kubernetes", `the API server responded with status ${status}`);
  return ok(parseNodeInternalIps(new TextDecoder().decode(body)));
}

const nodePath = (node: string): string => `/api/v1/nodes/${node}`;

/**
 * Sends a GET to the Kubernetes API with the kubelet's credentials. Returns undefined if no kubelet here has joined a
 * cluster.
 */
export const requestAsKubelet = (host: Host, path: string, timeoutMs: number): Promise<ApiResponse | undefined> =>
  requestWithKubeconfig(host, KUBELET_KUBECONFIG_PATH, path, { timeoutMs });

/** Sends a request to the Kubernetes API with the admin's credentials, which only a controller has. */
export const requestAsAdmin = async (host: Host, path: string, request: KubeconfigRequest): Promise<ApiResponse> =>
  (await requestWithKubeconfig(host, ADMIN_KUBECONFIG_PATH, path, request)) ??
  fail("kubernetes", `${ADMIN_KUBECONFIG_PATH} is missing or invalid`);

/**
 * Sends a request to the Kubernetes API with a kubeconfig's credentials. Returns undefined if the kubeconfig is missing
 * or has no certificate. `serverHost` replaces the host in the kubeconfig's server URL.
 */
export async function requestWithKubeconfig(
  host: Host,
  kubeconfig: string,
  path: string,
  { serverHost, ...request }: KubeconfigRequest,
): Promise<ApiResponse | undefined> {
  const text = await host.files.readText(kubeconfig, { maxBytes: 65_536 });
  const config = text.ok ? parseCachedKubeconfig(kubeconfig, text.value) : undefined;
  if (config === undefined) return undefined;
  const read = async (pem: PemSource): Promise<string> => {
    if ("text" in pem) return pem.text;
    const found = await host.files.readText(pem.path, { maxBytes: 65_536 });
    return found.ok ? found.value : "";
  };
  const [authority, certificate, key] = await Promise.all(
    [config.authority, config.certificate, config.key].map((pem) => read(pem)),
  );
  const identity = {
    certificate: extractPemBlock(certificate ?? "", "CERTIFICATE"),
    privateKey: new Secret("the kubelet's key", extractPemBlock(key ?? "", "KEY")),
  };
  if (identity.certificate === "" || authority === undefined || authority === "") return undefined;
  return host.http({
    url: `${serverHost === undefined ? config.server : replaceUrlHost(config.server, serverHost)}${path}`,
    maxBytes: 1024 * 1024,
    ...request,
    trust: authority,
    isTrustExclusive: true,
    identity,
  });
}

const parsedKubeconfigs = new Map<string, { readonly text: string; readonly config?: KubeconfigCredentials }>();

/** The watches send several requests a minute with the same two files, and parsing YAML is slow. */
function parseCachedKubeconfig(path: string, text: string): KubeconfigCredentials | undefined {
  if (parsedKubeconfigs.get(path)?.text !== text) {
    const config = parseKubeconfigCredentials(text);
    parsedKubeconfigs.set(path, { text, ...(config && { config }) });
  }
  return parsedKubeconfigs.get(path)?.config;
}

const replaceUrlHost = (url: string, host: string): string =>
  `https://${formatNodeAddress({ host, port: Number(URL.parse(url)?.port || 443) })}`;
