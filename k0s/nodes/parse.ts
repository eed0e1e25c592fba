/** Parses kubectl's output for nodes, disruption budgets, pods and drains. */
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";
import { isMap } from "../merge.ts";
import type {
  BlockingDisruptionBudget,
  ClusterNode,
  DrainAttemptResult,
  UnevictedPod,
  LabelledPod,
  NamespacedName,
} from "./model.ts";

/** The annotation on a Node that Corium cordoned. Its value names who requested the cordon. */
export const CORDONED_BY_ANNOTATION = "corium/cordoned-by";
/** The suffix of the `corium/cordoned-by` annotation when an upgrade cordoned the node. */
export const UPGRADE_CORDON_SUFFIX = ", for an upgrade";

function itemsOf(stdout: string): readonly unknown[] | undefined {
  const value = parseJson(stdout);
  const items = getValueAtPath(value, ["items"]);
  if (Array.isArray(items)) return items;
  // kubectl prints one object, not a list, for one name.
  return isMap(value) && typeof value["kind"] === "string" ? [value] : undefined;
}

const textAt = (value: unknown, path: readonly string[]): string => {
  const found = getValueAtPath(value, path);
  return typeof found === "string" ? found : "";
};

const nameOf = (item: unknown): NamespacedName => ({
  namespace: textAt(item, ["metadata", "namespace"]),
  name: textAt(item, ["metadata", "name"]),
});

export function isNodeReady(item: unknown): boolean {
  const conditions = getValueAtPath(item, ["status", "conditions"]);
  const ready = (Array.isArray(conditions) ? conditions : []).find((one) => textAt(one, ["type"]) === "Ready");
  return textAt(ready, ["status"]) === "True";
}

/** Parses `kubectl get nodes -o json`. Returns undefined for any other output. */
export function parseClusterNodes(stdout: string): readonly ClusterNode[] | undefined {
  return itemsOf(stdout)?.map((item) => {
    const cordonedBy = textAt(item, ["metadata", "annotations", CORDONED_BY_ANNOTATION]);
    const machineId = textAt(item, ["status", "nodeInfo", "machineID"]);
    const systemUuid = textAt(item, ["status", "nodeInfo", "systemUUID"]).toLowerCase();
    return {
      name: nameOf(item).name,
      isReady: isNodeReady(item),
      isCordoned: getValueAtPath(item, ["spec", "unschedulable"]) === true,
      isOurs: cordonedBy !== "",
      ...(cordonedBy.endsWith(UPGRADE_CORDON_SUFFIX) ? { isForUpgrade: true } : {}),
      ...(machineId === "" ? {} : { machineId }),
      ...(systemUuid === "" ? {} : { systemUuid }),
    };
  });
}

/** Parses `kubectl get pdb -A -o json` and returns the budgets that currently allow no evictions. */
export function parseBlockingBudgets(stdout: string): readonly BlockingDisruptionBudget[] {
  return (itemsOf(stdout) ?? []).flatMap((item) => {
    if (getValueAtPath(item, ["status", "disruptionsAllowed"]) !== 0) return [];
    const [healthy, expected, wanted] = ["currentHealthy", "expectedPods", "desiredHealthy"].map((key) => {
      const count = getValueAtPath(item, ["status", key]);
      return typeof count === "number" ? String(count) : "?";
    });
    const state = `${healthy} of ${expected} healthy, ${wanted} required`;
    return [{ ...nameOf(item), selector: getValueAtPath(item, ["spec", "selector"]), state }];
  });
}

/** Parses `kubectl get pods -n NAMESPACE NAME… -o json`. */
export function parsePods(stdout: string): readonly LabelledPod[] {
  return (itemsOf(stdout) ?? []).map((item) => {
    const labels = getValueAtPath(item, ["metadata", "labels"]);
    const pairs = Object.entries(isMap(labels) ? labels : {}).map(([key, value]) => [key, String(value)] as const);
    return { ...nameOf(item), labels: Object.fromEntries(pairs) };
  });
}

/**
 * Matches labels against a policy/v1 selector. An empty selector matches every pod in its namespace, and an absent one
 * matches none.
 */
export function matchesLabelSelector(selector: unknown, labels: Readonly<Record<string, string>>): boolean {
  if (!isMap(selector)) return false;
  const wanted = selector["matchLabels"];
  if (isMap(wanted) && !Object.entries(wanted).every(([key, value]) => labels[key] === value)) return false;
  const expressions = selector["matchExpressions"];
  return (Array.isArray(expressions) ? expressions : []).every((one: unknown) => {
    const value = labels[textAt(one, ["key"])];
    const values = getValueAtPath(one, ["values"]);
    const isListed = Array.isArray(values) && value !== undefined && values.includes(value);
    switch (textAt(one, ["operator"])) {
      case "In":
        return isListed;
      case "NotIn":
        return !isListed;
      case "Exists":
        return value !== undefined;
      case "DoesNotExist":
        return value === undefined;
      default:
        return false;
    }
  });
}

/** Matches the drain errors that only `--force` or a similar flag would overcome. */
const NEEDS_FORCE = /cannot delete (?:cannot delete )?((?:Pods|DaemonSet-managed Pods)[^\n]*)/;
const NEEDS_FORCE_HINT =
  "no controller would recreate these pods elsewhere, and a drain is never forced: move or delete them yourself";
/** Kubernetes never evicts a pod with several budgets, whatever they allow. */
const MULTIPLE_BUDGETS_ERROR = "This pod has more than one PodDisruptionBudget";
const NODE_NOT_FOUND = /^Error from server \(NotFound\): nodes "[^"]*" not found$/m;
const EVICTING = /error when evicting pods\/"([^"]+)" -n "([^"]+)"/g;
/**
 * Matches an eviction error that kubectl does not retry. It is not final: a controller that moves its own pods, for
 * example, may allow the eviction later.
 */
const FORBIDDEN = /^error when evicting pods\/"([^"]+)" -n "([^"]+)": (?!global timeout reached)(.+)$/gm;
const TERMINATING = /error when waiting for pod "([^"]+)" (?:in namespace|-n) "([^"]+)"/g;

/** Parses the result of `kubectl drain`, which retries until its timeout and then exits with 1. */
export function parseDrainResult(result: {
  readonly exitCode: number | null;
  readonly stderr: string;
}): DrainAttemptResult {
  if (result.exitCode === 0) return { kind: "drained" };
  if (NODE_NOT_FOUND.test(result.stderr)) return { kind: "gone" };
  const refused = NEEDS_FORCE.exec(result.stderr)?.[1];
  if (refused !== undefined) {
    return {
      kind: "refused",
      message: refused.replace(/ \(use [^)]*\)/g, "").replace(/\]?, continuing command\.\.\.$/, ""),
      hint: NEEDS_FORCE_HINT,
    };
  }
  const pods = new Map<string, UnevictedPod>();
  for (const pattern of [EVICTING, TERMINATING, FORBIDDEN]) {
    for (const [, name = "", namespace = "", why] of result.stderr.matchAll(pattern)) {
      pods.set(`${namespace}/${name}`, { namespace, name, ...(why === undefined ? {} : { why }) });
    }
  }
  const multiBudgetPods = [...pods]
    .filter(([, { why }]) => why?.startsWith(MULTIPLE_BUDGETS_ERROR) === true)
    .map(([pod]) => pod);
  if (multiBudgetPods.length > 0) {
    return {
      kind: "refused",
      message: `Kubernetes cannot evict pods that match more than one PodDisruptionBudget: ${multiBudgetPods.join(", ")}`,
      hint: "change or delete PodDisruptionBudgets so that at most one matches each pod, then drain again",
    };
  }
  const last = result.stderr.trim().split("\n").at(-1) ?? "";
  return { kind: "blocked", pods: [...pods.values()], message: last.replace(/^error: /, "") };
}
