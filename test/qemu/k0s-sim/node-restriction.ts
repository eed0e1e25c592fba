/** Simulates what the NodeRestriction admission plugin refuses in a kubelet's patch of its own Node. */
import { isRecord } from "./schema.ts";

const RESERVED_LABEL = /^(?:[^/]+\.)?(?:kubernetes|k8s)\.io\//;
const KUBELET_LABEL =
  /^(?:(?:[^/]+\.)?(?:kubelet|node)\.kubernetes\.io\/|kubernetes\.io\/(?:hostname|arch|os)$|beta\.kubernetes\.io\/(?:arch|os|instance-type)$|(?:topology|failure-domain\.beta)\.kubernetes\.io\/(?:zone|region)$)/;

const fieldOf = (value: unknown, key: string): unknown => (isRecord(value) ? value[key] : undefined);

/** This is stricter than Kubernetes, which accepts a patch that names a restricted field without changing it. */
export function findNodeRestrictionError(name: string, patch: unknown): string | undefined {
  const prefix = `nodes "${name}" is forbidden:`;
  if (fieldOf(fieldOf(patch, "spec"), "taints") !== undefined)
    return `${prefix} node "${name}" is not allowed to modify taints`;
  const labels = fieldOf(fieldOf(patch, "metadata"), "labels");
  const keys = Object.keys(isRecord(labels) ? labels : {});
  const refused = keys.filter((key) => RESERVED_LABEL.test(key) && !KUBELET_LABEL.test(key));
  return refused.length === 0 ? undefined : `${prefix} is not allowed to modify labels: ${refused.join(", ")}`;
}
