/** Simulates `k0s kubectl cordon|uncordon|drain` on the client side, with kubectl's messages and exit codes. */
import { callSimApi, type SimKubeConfig } from "./api-client.ts";
import { valueAtPath, listAtPath, stringAtPath } from "./config-values.ts";
import { matchesSimLabelSelector } from "./selector.ts";
import type { ParsedPflags } from "./flags.ts";
import type { SimKubectlResult } from "./kubectl-result.ts";
import { findResourceTypeByName, buildResourcePath, type SimKubeObject, type KubeResourceType } from "./resources.ts";
import { parseGoDurationMs } from "./token.ts";

const RETRY_MS = 5000;

interface Context {
  readonly config: SimKubeConfig;
  readonly parsed: ParsedPflags;
  readonly resources: readonly KubeResourceType[];
}

/** The output so far. */
interface Printed {
  out: string;
  err: string;
}

const toResult = (printed: Printed, exitCode: number): SimKubectlResult => ({ ...printed, exitCode });

function resource(context: Context, name: string): KubeResourceType {
  const found = findResourceTypeByName(context.resources, name);
  if (found === undefined) throw new Error(`the stand-in has no ${name}`);
  return found;
}

async function setUnschedulable(
  context: Context,
  name: string,
  isUnschedulable: boolean,
  printed: Printed,
): Promise<boolean> {
  const verb = isUnschedulable ? "cordoned" : "uncordoned";
  const path = buildResourcePath(resource(context, "nodes"), undefined, name);
  const found = await callSimApi(context.config, "GET", path);
  if (found.status !== 200) {
    printed.err += `Error from server (NotFound): nodes "${name}" not found\n`;
    return false;
  }
  if ((valueAtPath(found.body, "spec", "unschedulable") === true) === isUnschedulable) {
    printed.out += `node/${name} already ${verb}\n`;
    return true;
  }
  await callSimApi(context.config, "PATCH", path, { spec: { unschedulable: isUnschedulable ? true : null } });
  printed.out += `node/${name} ${verb}\n`;
  return true;
}

export async function runSimCordon(
  context: Context,
  name: string,
  isUnschedulable: boolean,
): Promise<SimKubectlResult> {
  const printed: Printed = { out: "", err: "" };
  return toResult(printed, (await setUnschedulable(context, name, isUnschedulable, printed)) ? 0 : 1);
}

const list = async (context: Context, kind: string, namespace?: string): Promise<readonly SimKubeObject[]> =>
  listAtPath(
    (await callSimApi(context.config, "GET", buildResourcePath(resource(context, kind), namespace))).body,
    "items",
  ) as readonly SimKubeObject[];

const fullName = (pod: SimKubeObject): string => `${pod.metadata.namespace ?? "default"}/${pod.metadata.name}`;

const ownersOf = (pod: SimKubeObject): readonly string[] =>
  listAtPath(pod, "metadata", "ownerReferences").map((owner) => stringAtPath(owner, "kind"));

const hasEmptyDir = (pod: SimKubeObject): boolean =>
  listAtPath(pod, "spec", "volumes").some((volume) => valueAtPath(volume, "emptyDir") !== undefined);

/**
 * Returns kubectl's errors for pods that it will not evict without extra flags. The repeated "cannot delete" is in
 * kubectl's message too.
 */
function findDrainBlockers(context: Context, pods: readonly SimKubeObject[]): readonly string[] {
  const names = (which: readonly SimKubeObject[]): string => which.map(fullName).join(", ");
  const daemons = pods.filter((pod) => ownersOf(pod).includes("DaemonSet"));
  const local = pods.filter((pod) => !daemons.includes(pod) && hasEmptyDir(pod));
  const bare = pods.filter((pod) => ownersOf(pod).length === 0);
  const { parsed } = context;
  return [
    ...(daemons.length === 0 || parsed.isSet("ignore-daemonsets")
      ? []
      : [`cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore): ${names(daemons)}`]),
    ...(local.length === 0 || parsed.isSet("delete-emptydir-data")
      ? []
      : [`cannot delete Pods with local storage (use --delete-emptydir-data to override): ${names(local)}`]),
    ...(bare.length === 0 || parsed.isSet("force")
      ? []
      : [`cannot delete cannot delete Pods that declare no controller (use --force to override): ${names(bare)}`]),
  ];
}

/** Returns whether the eviction API would respond with 429 because a disruption budget allows no evictions. */
async function isBlockedByBudget(context: Context, pod: SimKubeObject): Promise<boolean> {
  const budgets = await list(context, "poddisruptionbudgets", pod.metadata.namespace);
  return budgets.some((budget) => {
    const labels = valueAtPath(budget, "spec", "selector", "matchLabels") as
      Readonly<Record<string, string>> | undefined;
    const selector = Object.entries(labels ?? {}).map(([key, value]) => `${key}=${value}`);
    return (
      valueAtPath(budget, "status", "disruptionsAllowed") === 0 &&
      matchesSimLabelSelector(pod.metadata.labels, selector.join(","))
    );
  });
}

export async function runSimDrain(context: Context, name: string): Promise<SimKubectlResult> {
  const printed: Printed = { out: "", err: "" };
  if (!(await setUnschedulable(context, name, true, printed))) return toResult(printed, 1);
  const pods = (await list(context, "pods")).filter((pod) => stringAtPath(pod, "spec", "nodeName") === name);
  const pending = `There are pending nodes to be drained:\n ${name}\n`;
  const problems = findDrainBlockers(context, pods);
  if (problems.length > 0) {
    const all = problems.length === 1 ? problems[0] : `[${problems.join(", ")}]`;
    printed.err += `error: unable to drain node "${name}" due to error: ${all}, continuing command...\n${pending}${problems.join("\n")}\n`;
    return toResult(printed, 1);
  }
  const daemons = pods.filter((pod) => ownersOf(pod).includes("DaemonSet"));
  if (daemons.length > 0)
    printed.err += `Warning: ignoring DaemonSet-managed Pods: ${daemons.map(fullName).join(", ")}\n`;
  const timeout = context.parsed.text("timeout");
  const limitMs = parseGoDurationMs(timeout);
  const deadlineMs = limitMs === 0 ? Number.POSITIVE_INFINITY : Date.now() + limitMs;
  let remaining = pods.filter((pod) => !daemons.includes(pod));
  while (remaining.length > 0) {
    const blocked: SimKubeObject[] = [];
    for (const pod of remaining) {
      printed.out += `evicting pod ${fullName(pod)}\n`;
      const { name: podName, namespace = "default" } = pod.metadata;
      if (await isBlockedByBudget(context, pod)) {
        blocked.push(pod);
        printed.err += `error when evicting pods/"${podName}" -n "${namespace}" (will retry after 5s): Cannot evict pod as it would violate the pod's disruption budget.\n`;
        continue;
      }
      await callSimApi(context.config, "DELETE", buildResourcePath(resource(context, "pods"), namespace, podName));
      printed.out += `pod/${podName} evicted\n`;
    }
    remaining = blocked;
    if (remaining.length === 0) break;
    if (Date.now() + RETRY_MS >= deadlineMs) {
      const timeoutErrors = remaining.map(
        (pod) =>
          `error when evicting pods/"${pod.metadata.name}" -n "${pod.metadata.namespace}": global timeout reached: ${timeout}`,
      );
      const all = timeoutErrors.length === 1 ? timeoutErrors[0] : `[${timeoutErrors.join(", ")}]`;
      const names = remaining.map((pod) => `pod/${pod.metadata.name}\n`).join("");
      printed.err += `There are pending pods in node "${name}" when an error occurred: ${all}\n${names}`;
      printed.err += `error: unable to drain node "${name}" due to error: ${all}, continuing command...\n`;
      printed.err += `${pending}${timeoutErrors.join("\n")}\n`;
      return toResult(printed, 1);
    }
    await Bun.sleep(RETRY_MS);
  }
  printed.out += `node/${name} drained\n`;
  return toResult(printed, 0);
}
