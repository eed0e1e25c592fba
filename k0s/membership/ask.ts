/** Asks the cluster as this node's kubelet does: for its own Node, and what else it may read. No program is started. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host, Http, HttpRequest } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { KUBELET_KUBECONFIG } from "../paths.ts";
import {
  type Membership,
  type NodeReport,
  parseKubeletConfig,
  type Pem,
  pemPart,
  readInternalIps,
  readLeaseExpiryMs,
  readMembership,
  readNodeReport,
} from "./parse.ts";
import { type NodePod, readPodPage } from "./pods.ts";

const MEMBERSHIP_TIMEOUT_MS = 10_000;
/** Somebody waits for the answer. */
const READINESS_TIMEOUT_MS = 4_000;
/** The default duration of a kubelet's Lease. A status that is younger needs no second request. */
const RECENT_STATUS_MS = 40_000;
/** A hundred pods of a usual size are more than a mebibyte. */
const POD_PAGE_BYTES = 16 * 1024 * 1024;
/** Pods that have ended are listed too, and Kubernetes keeps 12,500 of them. */
const POD_PAGES = 150;

type Answer = Awaited<ReturnType<Http>>;

/** Undefined where it can't be told: no kubelet here, nobody who answers, or one who says something else. */
export async function askMembership(host: Host, node: string): Promise<Membership | undefined> {
  const answer = await askAsKubelet(host, nodePath(node), MEMBERSHIP_TIMEOUT_MS);
  if (answer === undefined) return undefined;
  if (answer.ok) return readMembership(answer.value.status);
  return answer.error.code === "tls" ? "foreign" : undefined;
}

/** Returns whether the Node is ready now, in the boot `bootId`; undefined if no kubelet here has joined. */
export async function askReadiness(host: Host, node: string, bootId: string): Promise<NodeReport | undefined> {
  const answer = await askAsKubelet(host, nodePath(node), READINESS_TIMEOUT_MS);
  if (answer === undefined) return undefined;
  if (!answer.ok) return { why: answer.error.message };
  const report = readNodeReport(answer.value.status, new TextDecoder().decode(answer.value.body), bootId);
  if (report.postedAtMs === undefined || host.clock.nowMs() - report.postedAtMs < RECENT_STATUS_MS) return report;
  // An unchanged status is posted only every five minutes, and nobody marks it as stale while no controller manager leads.
  const path = `/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/${node}`;
  const lease = await askAsKubelet(host, path, READINESS_TIMEOUT_MS);
  const expiryMs = lease?.ok === true ? readLeaseExpiryMs(new TextDecoder().decode(lease.value.body)) : undefined;
  if (expiryMs === undefined || expiryMs >= host.clock.nowMs()) return report;
  return {
    isReady: false,
    why: `the kubelet stopped reporting: its Lease expired at ${new Date(expiryMs).toISOString()}`,
  };
}

/** Lists the node's pods, which its kubelet may do; undefined if that fails. */
export async function askPods(host: Host, node: string): Promise<readonly NodePod[] | undefined> {
  const first = `/api/v1/pods?fieldSelector=${encodeURIComponent(`spec.nodeName=${node}`)}&limit=100`;
  const request = { timeoutMs: READINESS_TIMEOUT_MS, maxBytes: POD_PAGE_BYTES };
  const pods: NodePod[] = [];
  for (let pages = 0, path = first; pages < POD_PAGES; pages += 1) {
    const answer = await askAs(host, KUBELET_KUBECONFIG, path, request);
    if (answer?.ok !== true) break;
    const page = readPodPage(answer.value.status, new TextDecoder().decode(answer.value.body));
    if (page === undefined) break;
    pods.push(...page.pods);
    if (page.next === "") return pods;
    path = `${first}&continue=${encodeURIComponent(page.next)}`;
  }
  return undefined;
}

/** The addresses that the cluster has for it. */
export async function askNodeAddresses(host: Host, node: string): Promise<Result<readonly string[], AppError>> {
  const answer = await askAsKubelet(host, nodePath(node), MEMBERSHIP_TIMEOUT_MS);
  if (answer === undefined) return fail("kubernetes", "the kubelet has not joined");
  if (!answer.ok) return answer;
  const { status, body } = answer.value;
  if (status !== 200) return fail("kubernetes", `the API server answered with status ${status}`);
  return ok(readInternalIps(new TextDecoder().decode(body)));
}

const nodePath = (node: string): string => `/api/v1/nodes/${node}`;

/** Undefined: there is no kubelet here that has joined. */
export const askAsKubelet = (host: Host, path: string, timeoutMs: number): Promise<Answer | undefined> =>
  askAs(host, KUBELET_KUBECONFIG, path, { timeoutMs });

/** Undefined: there is no such kubeconfig, or it has no certificate. */
export async function askAs(
  host: Host,
  kubeconfig: string,
  path: string,
  request: Pick<HttpRequest, "timeoutMs" | "post" | "isPatch"> & { readonly maxBytes?: number },
): Promise<Answer | undefined> {
  const text = await host.files.readText(kubeconfig, { maxBytes: 65_536 });
  const config = text.ok ? parseKubeletConfig(text.value) : undefined;
  if (config === undefined) return undefined;
  const read = async (pem: Pem): Promise<string> => {
    if ("text" in pem) return pem.text;
    const found = await host.files.readText(pem.path, { maxBytes: 65_536 });
    return found.ok ? found.value : "";
  };
  const [authority, certificate, key] = await Promise.all(
    [config.authority, config.certificate, config.key].map((pem) => read(pem)),
  );
  const identity = {
    certificate: pemPart(certificate ?? "", "CERTIFICATE"),
    privateKey: new Secret("the kubelet's key", pemPart(key ?? "", "KEY")),
  };
  if (identity.certificate === "" || authority === undefined || authority === "") return undefined;
  return host.http({
    url: `${config.server}${path}`,
    maxBytes: 1024 * 1024,
    ...request,
    trust: authority,
    isTrustAlone: true,
    identity,
  });
}
