/** Handles the API requests that need a konnectivity agent: pod logs and exec, and writes that a webhook must admit. */
import { valueAtPath, listAtPath, stringAtPath } from "../config-values.ts";
import { findResourceTypeByName, type SimKubeObject } from "../resources.ts";
import { SIM_BANNER } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";
import type { SimHttpResponse, SimHttpRequest } from "../tls-server.ts";

const POD = /^\/api\/v1\/namespaces\/([^/]+)\/pods\/([^/]+)\/(log|exec)$/;
const WEBHOOKS = ["validatingwebhookconfigurations", "mutatingwebhookconfigurations"];

const failed = (reason: string, message: string, code = 500): SimHttpResponse => ({
  status: code,
  json: { kind: "Status", apiVersion: "v1", status: "Failure", reason, message, code },
});

function findKubeletAddress(store: SimObjectStore, pod: SimKubeObject): string {
  const nodes = findResourceTypeByName(store.resources(), "nodes");
  const node = nodes === undefined ? undefined : store.get(nodes, undefined, stringAtPath(pod, "spec", "nodeName"));
  return stringAtPath(listAtPath(node, "status", "addresses")[0], "address") || stringAtPath(pod, "spec", "nodeName");
}

/** Handles a request for a pod's logs or exec. Returns undefined for any other request. */
export function handlePodLogsOrExec(
  store: SimObjectStore,
  call: SimHttpRequest,
  hasAgent: boolean,
): SimHttpResponse | undefined {
  const [, namespace = "", name = "", subresource] = POD.exec(call.path) ?? [];
  if (subresource === undefined) return undefined;
  const pods = findResourceTypeByName(store.resources(), "pods");
  const pod = pods === undefined ? undefined : store.get(pods, namespace, name);
  if (pod === undefined) return failed("NotFound", `pods "${name}" not found`, 404);
  const container = stringAtPath(listAtPath(pod, "spec", "containers")[0], "name");
  const kubelet = `https://${findKubeletAddress(store, pod)}:10250`;
  if (subresource === "log")
    return hasAgent
      ? { status: 200, text: `${name}: ${SIM_BANNER}\n` }
      : failed("", `Get "${kubelet}/containerLogs/${namespace}/${name}/${container}": No agent available`);
  const command = call.query.getAll("command").join(" ");
  return hasAgent
    ? { status: 200, text: `${command}: ${SIM_BANNER}\n` }
    : failed(
        "InternalError",
        `error sending request: Post "${kubelet}/exec/${namespace}/${name}/${container}": No agent available`,
      );
}

/** Returns an error response if a matching webhook cannot be reached. A reachable webhook admits everything. */
export function findWebhookFailure(
  store: SimObjectStore,
  call: SimHttpRequest,
  hasAgent: boolean,
): SimHttpResponse | undefined {
  if (hasAgent || call.method === "GET") return undefined;
  const [, group = "", plural = ""] =
    /^\/(?:api\/v1|apis\/([^/]+)\/[^/]+)\/(?:namespaces\/[^/]+\/)?([^/]+)/.exec(call.path) ?? [];
  for (const kind of WEBHOOKS) {
    const resource = findResourceTypeByName(store.resources(), kind);
    for (const configuration of resource === undefined ? [] : store.list(resource))
      for (const webhook of listAtPath(configuration, "webhooks")) {
        const matchesRule = listAtPath(webhook, "rules").some(
          (rule) =>
            listAtPath(rule, "apiGroups").some((each) => each === "*" || each === group) &&
            listAtPath(rule, "resources").some((each) => each === "*" || each === plural),
        );
        const service = valueAtPath(webhook, "clientConfig", "service");
        if (!matchesRule || service === undefined || stringAtPath(webhook, "failurePolicy") === "Ignore") continue;
        const url = `https://${stringAtPath(service, "name")}.${stringAtPath(service, "namespace")}.svc:443${stringAtPath(service, "path")}?timeout=10s`;
        return failed(
          "InternalError",
          `Internal error occurred: failed calling webhook "${stringAtPath(webhook, "name")}": failed to call webhook: Post "${url}": No agent available`,
        );
      }
  }
  return undefined;
}
