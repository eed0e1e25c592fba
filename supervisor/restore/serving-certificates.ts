/**
 * Unblocks a kubelet that has requested its serving certificate for the address in its restored Node. k0s 1.36.4
 * leaves that request pending, and the kubelet waits 15 minutes for it, during which logs, exec and metrics fail.
 */
import { isIPv4 } from "node:net";
import { runK0sCommand } from "../../k0s/call.ts";
import { listAt, textAt } from "../../k0s/workload/fields.ts";
import type { NodeSummary } from "../../k0s/workload/missing.ts";
import { listAllPages } from "../../k0s/workload/snapshot.ts";
import type { Host } from "../../lib/core/ports.ts";
import { parseRequestedIps } from "../../lib/pki/requested-ips.ts";

const REQUESTS_PATH = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
const SERVING_REQUESTS = { fieldSelector: "spec.signerName=kubernetes.io/kubelet-serving" };

function findOutdatedNode(request: unknown, nodes: readonly NodeSummary[]): string | undefined {
  if (listAt(request, "status", "conditions").length > 0) return undefined;
  const node = nodes.find(({ name }) => textAt(request, "spec", "username") === `system:node:${name}`);
  if (node?.address === undefined || !isIPv4(node.address)) return undefined;
  const requested = parseRequestedIps(Buffer.from(textAt(request, "spec", "request") ?? "", "base64").toString());
  return requested?.includes(node.address) === false ? node.name : undefined;
}

/**
 * Deletes the pending requests that lack their Node's address, so that each kubelet makes a new one. Returns the names
 * of those Nodes. A failure is ignored, because the kubelet gives up on its request in the end.
 */
export async function deleteOutdatedServingRequests(
  host: Host,
  nodes: readonly NodeSummary[],
): Promise<readonly string[]> {
  const summarize = (request: unknown): { readonly name: string | undefined; readonly node: string | undefined } => ({
    name: textAt(request, "metadata", "name"),
    node: findOutdatedNode(request, nodes),
  });
  const requests = await listAllPages(host, REQUESTS_PATH, summarize, SERVING_REQUESTS);
  const unblocked = new Set<string>();
  for (const { name, node } of requests.ok ? requests.value : []) {
    if (name === undefined || node === undefined) continue;
    const argv = ["kubectl", "delete", `certificatesigningrequest/${name}`, "--ignore-not-found", "--wait=false"];
    if ((await runK0sCommand(host, argv)).exitCode === 0) unblocked.add(node);
  }
  return [...unblocked];
}
