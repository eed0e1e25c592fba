/** Identifies one cluster object for `k0s kubectl get RESOURCE NAME -n NAMESPACE -o json`. */
import { getValueAtPath } from "../../config/path.ts";
import type { ExecResult } from "../../lib/core/ports.ts";
import { isMap } from "../merge.ts";
import { parseJson } from "../../lib/core/json.ts";

export interface KubernetesObjectRef {
  /** The resource with its API group, such as `charts.helm.k0sproject.io`. */
  readonly resource: string;
  readonly namespace: string;
  readonly name: string;
}

/** The result of looking up one object. It is `absent` only if the API server says so. A failed query is `unknown`. */
export type KubectlGetResult =
  | { readonly is: "there"; readonly object: unknown }
  | { readonly is: "absent" }
  /** The cluster does not know the kind, because its CustomResourceDefinition is not installed. */
  | { readonly is: "no-such-kind" }
  | { readonly is: "unknown"; readonly why: string };

export function parseKubectlGet(
  { resource, name }: KubernetesObjectRef,
  result: Pick<ExecResult, "exitCode" | "stdout" | "stderr" | "timedOut" | "failure">,
): KubectlGetResult {
  if (result.exitCode === 0) return parseFound(name, result.stdout);
  if (result.timedOut) return { is: "unknown", why: "kubectl timed out" };
  if (result.failure !== undefined) return { is: "unknown", why: `failed to run k0s (${result.failure})` };
  // kubectl may print unrelated errors before its final one, for example about an unresponsive aggregated API.
  const lines = result.stderr.trim().split("\n");
  if (lines.includes(`Error from server (NotFound): ${resource} "${name}" not found`)) return { is: "absent" };
  const [kind = ""] = resource.split(".");
  if (lines.includes(`error: the server doesn't have a resource type "${kind}"`)) return { is: "no-such-kind" };
  const last = lines
    .at(-1)
    ?.replace(/^error: /i, "")
    .slice(0, MAX_REASON_LENGTH);
  const exitDescription =
    result.exitCode === null ? "kubectl was killed" : `kubectl exited with code ${result.exitCode}`;
  return { is: "unknown", why: last || exitDescription };
}

/** The reason is truncated because it is stored and shown on every console. */
const MAX_REASON_LENGTH = 300;

function parseFound(name: string, stdout: string): KubectlGetResult {
  const object = parseJson(stdout);
  if (object === undefined) return { is: "unknown", why: "kubectl did not print valid JSON" };
  // The name is checked because a proxy or a wrapper may have responded with something else.
  if (!isMap(object) || getValueAtPath(object, ["metadata", "name"]) !== name) {
    return { is: "unknown", why: "kubectl did not print the requested object" };
  }
  return { is: "there", object };
}
