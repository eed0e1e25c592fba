/** Handles the API requests that need a konnectivity agent: pod logs and exec, and writes that a webhook must admit. */
import { at, listAt, textAt } from "../config-values.ts";
import { findResource, type KubeObject } from "../resources.ts";
import { BANNER } from "../stand-in.ts";
import type { Store } from "../store.ts";
import type { Answer, Call } from "../tls-server.ts";

const POD = /^\/api\/v1\/namespaces\/([^/]+)\/pods\/([^/]+)\/(log|exec)$/;
const WEBHOOKS = ["validatingwebhookconfigurations", "mutatingwebhookconfigurations"];

const failed = (reason: string, message: string, code = 500): Answer => ({
  status: code,
  json: { kind: "Status", apiVersion: "v1", status: "Failure", reason, message, code },
});

function findKubeletAddress(store: Store, pod: KubeObject): string {
  const nodes = findResource(store.resources(), "nodes");
  const node = nodes === undefined ? undefined : store.get(nodes, undefined, textAt(pod, "spec", "nodeName"));
  return textAt(listAt(node, "status", "addresses")[0], "address") || textAt(pod, "spec", "nodeName");
}

/** Handles a request for a pod's logs or exec. Returns undefined for any other request. */
export function answerPod(store: Store, call: Call, hasAgent: boolean): Answer | undefined {
  const [, namespace = "", name = "", subresource] = POD.exec(call.path) ?? [];
  if (subresource === undefined) return undefined;
  const pods = findResource(store.resources(), "pods");
  const pod = pods === undefined ? undefined : store.get(pods, namespace, name);
  if (pod === undefined) return failed("NotFound", `pods "${name}" not found`, 404);
  const container = textAt(listAt(pod, "spec", "containers")[0], "name");
  const kubelet = `https://${findKubeletAddress(store, pod)}:10250`;
  if (subresource === "log")
    return hasAgent
      ? { status: 200, text: `${name}: ${BANNER}\n` }
      : failed("", `Get "${kubelet}/containerLogs/${namespace}/${name}/${container}": No agent available`);
  const command = call.query.getAll("command").join(" ");
  return hasAgent
    ? { status: 200, text: `${command}: ${BANNER}\n` }
    : failed(
        "InternalError",
        `error sending request: Post "${kubelet}/exec/${namespace}/${name}/${container}": No agent available`,
      );
}

/** Returns an error response if a matching webhook cannot be reached. A reachable webhook admits everything. */
export function refusedByWebhook(store: Store, call: Call, hasAgent: boolean): Answer | undefined {
  if (hasAgent || call.method === "GET") return undefined;
  const [, group = "", plural = ""] =
    /^\/(?:api\/v1|apis\/([^/]+)\/[^/]+)\/(?:namespaces\/[^/]+\/)?([^/]+)/.exec(call.path) ?? [];
  for (const kind of WEBHOOKS) {
    const resource = findResource(store.resources(), kind);
    for (const configuration of resource === undefined ? [] : store.list(resource))
      for (const webhook of listAt(configuration, "webhooks")) {
        const matchesRule = listAt(webhook, "rules").some(
          (rule) =>
            listAt(rule, "apiGroups").some((each) => each === "*" || each === group) &&
            listAt(rule, "resources").some((each) => each === "*" || each === plural),
        );
        const service = at(webhook, "clientConfig", "service");
        if (!matchesRule || service === undefined || textAt(webhook, "failurePolicy") === "Ignore") continue;
        const url = `https://${textAt(service, "name")}.${textAt(service, "namespace")}.svc:443${textAt(service, "path")}?timeout=10s`;
        return failed(
          "InternalError",
          `Internal error occurred: failed calling webhook "${textAt(webhook, "name")}": failed to call webhook: Post "${url}": No agent available`,
        );
      }
  }
  return undefined;
}
