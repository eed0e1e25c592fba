/**
 * The load balancer that k0s runs on each node with pods, in front of all controllers. k0s reads whether there is to be one
 * only when it starts; what has changed since is in the ConfigMap that it reads then.
 */
import { getAt } from "../config/path.ts";
import { parseJson } from "../kit/json.ts";
import type { Host } from "../kit/ports.ts";
import { askAsKubelet } from "./membership/ask.ts";

const TIMEOUT_MS = 10_000;

/** There while k0s keeps one running, of whatever kind it is. */
const ITS_KUBECONFIG = "/run/k0s/nllb/kubeconfig.yaml";

/** Undefined where it can't be told. `k0sVersion`: of this node, `v1.36.3+k0s.2`. */
export async function lacksBalancer(host: Host, k0sVersion: string): Promise<boolean | undefined> {
  const own = await host.files.stat(ITS_KUBECONFIG);
  if (!own.ok) return undefined;
  if (own.value !== null) return false;
  const minor = /^v(\d+\.\d+)\./.exec(k0sVersion)?.[1];
  if (minor === undefined) return undefined;
  const path = `/api/v1/namespaces/kube-system/configmaps/worker-config-default-${minor}`;
  const answer = await askAsKubelet(host, path, TIMEOUT_MS);
  return answer?.ok === true && answer.value.status === 200
    ? isBalanced(new TextDecoder().decode(answer.value.body))
    : undefined;
}

/** Undefined: it is no such ConfigMap. */
function isBalanced(text: string): boolean | undefined {
  const data = getAt(parseJson(text), ["data"]);
  if (typeof data !== "object" || data === null) return undefined;
  const setting = getAt(data, ["nodeLocalLoadBalancing"]);
  return typeof setting === "string" && getAt(parseJson(setting), ["enabled"]) === true;
}
