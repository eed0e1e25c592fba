/** Lists, cordons and drains cluster nodes through `k0s kubectl` on a controller. A drain is never forced. */
import { formatClusterFileRemovalHint } from "../../config/cluster/removal-hint.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { describeK0sFailure, type K0sWaitContext } from "../service/control.ts";
import type { ClusterNode, DrainAttemptResult, UnevictedPod } from "./model.ts";
import {
  CORDONED_BY_ANNOTATION,
  parseBlockingBudgets,
  parseDrainResult,
  parseClusterNodes,
  parsePods,
  matchesLabelSelector,
} from "./parse.ts";

const QUERY_TIMEOUT_MS = 15_000;
/** A Node object lists its images and takes 20 kB or more. This limit is enough for a few thousand nodes. */
export const MAX_NODE_LIST_BYTES = 128 * 1024 * 1024;
/** Each `kubectl drain` attempt is short, so that progress can be reported between attempts. */
const DRAIN_ATTEMPT_SECONDS = 20;
const DRAIN_TIMEOUT_MS = 10 * 60_000;

const kubectl = (host: Host, argv: readonly string[], timeoutMs = QUERY_TIMEOUT_MS): Promise<ExecResult> =>
  runK0sCommand(host, ["kubectl", ...argv], { timeoutMs });

export async function readClusterNodes(host: Host): Promise<Result<readonly ClusterNode[], AppError>> {
  const args = ["kubectl", "get", "nodes", "-o", "json"];
  const result = await runK0sCommand(host, args, { timeoutMs: QUERY_TIMEOUT_MS, maxOutputBytes: MAX_NODE_LIST_BYTES });
  if (result.exitCode !== 0) return fail("kubernetes", `k0s kubectl get nodes: ${describeK0sFailure(result)}`);
  const nodes = parseClusterNodes(result.stdout);
  return nodes === undefined ? fail("kubernetes", "failed to parse the output of k0s kubectl get nodes") : ok(nodes);
}

/**
 * Cordons a node and annotates who did it, or uncordons it if `cordonedBy` is undefined. A single patch does both, so
 * Corium never leaves a cordon without its annotation.
 */
export async function setNodeCordon(
  host: Host,
  node: string,
  cordonedBy: string | undefined,
): Promise<Result<void, AppError>> {
  const patch = {
    metadata: { annotations: { [CORDONED_BY_ANNOTATION]: cordonedBy ?? null } },
    spec: { unschedulable: cordonedBy === undefined ? null : true },
  };
  const result = await kubectl(host, ["patch", "node", node, "--type", "merge", "-p", JSON.stringify(patch)]);
  return result.exitCode === 0
    ? ok(undefined)
    : fail("kubernetes", `k0s kubectl patch node: ${describeK0sFailure(result)}`);
}

/** Evicts a node's pods and waits until they are gone, reporting what blocks them. The default limit is ten minutes. */
export async function drainNode(
  context: K0sWaitContext,
  node: string,
  limitMs = DRAIN_TIMEOUT_MS,
): Promise<Result<void, AppError>> {
  const { host, report } = context;
  const until = host.clock.monotonicMs() + limitMs;
  for (;;) {
    const run = await drainOnce(host, node);
    if (run.kind === "drained") return ok(undefined);
    if (run.kind === "gone") {
      return fail("no-node", `node ${node} no longer exists in the cluster`, {
        hint: "its Node object was deleted; if the machine is still running, it registers again when k0s restarts",
      });
    }
    if (run.kind === "refused") {
      return fail("drain-refused", `cannot drain ${node}: ${run.message}`, { hint: run.hint });
    }
    const isKubeletDown = run.pods.length > 0 && (await isNotReady(host, node));
    const blockers = [
      ...(await describeEvictionBlockers(host, run.pods)),
      ...(isKubeletDown ? [`the kubelet of ${node} is not ready`] : []),
    ];
    const what = blockers.length === 0 ? run.message : blockers.join("; ");
    report(`waiting for the pods on ${node} to be evicted: ${what}`);
    if (host.clock.monotonicMs() >= until) {
      return fail(
        "drain-blocked",
        `timed out draining ${node}: it still has pods after ${limitMs / 60_000} min: ${run.message}`,
        {
          details: blockers,
          hint: isKubeletDown
            ? `pods cannot terminate while the kubelet is down: bring the node back or, if the machine is permanently lost, run \`kubectl delete node ${node}\`; ${formatClusterFileRemovalHint(node)}`
            : "add a replica to the application or relax its PodDisruptionBudget, then drain again; evictions are never forced",
        },
      );
    }
    // The pause avoids a busy loop when kubectl, or its fake, fails immediately.
    await host.clock.sleep(1000);
  }
}

async function isNotReady(host: Host, name: string): Promise<boolean> {
  const nodes = await readClusterNodes(host);
  return nodes.ok && nodes.value.some((node) => node.name === name && !node.isReady);
}

async function drainOnce(host: Host, node: string): Promise<DrainAttemptResult> {
  // An emptyDir is deleted with its pod anyway, and DaemonSets ignore a cordon.
  const flags = ["--ignore-daemonsets", "--delete-emptydir-data", `--timeout=${DRAIN_ATTEMPT_SECONDS}s`];
  return parseDrainResult(await kubectl(host, ["drain", node, ...flags], (DRAIN_ATTEMPT_SECONDS + 20) * 1000));
}

/** Describes why each pod has not been evicted yet, naming any disruption budget that blocks it. */
async function describeEvictionBlockers(host: Host, pods: readonly UnevictedPod[]): Promise<readonly string[]> {
  if (pods.length === 0) return [];
  const listed = await kubectl(host, ["get", "poddisruptionbudgets", "-A", "-o", "json"]);
  const budgets = listed.exitCode === 0 ? parseBlockingBudgets(listed.stdout) : [];
  const lines: string[] = [];
  for (const namespace of new Set(pods.map((pod) => pod.namespace))) {
    const held = pods.filter((pod) => pod.namespace === namespace);
    const names = held.map(({ name }) => name);
    const found = await kubectl(host, ["get", "pods", "-n", namespace, "-o", "json", "--ignore-not-found", ...names]);
    const known = found.exitCode === 0 ? parsePods(found.stdout) : [];
    for (const { name, why } of held) {
      const labels = known.find((pod) => pod.name === name)?.labels;
      const holding = budgets.filter(
        (one) => one.namespace === namespace && labels !== undefined && matchesLabelSelector(one.selector, labels),
      );
      const by = holding.map((one) => `PodDisruptionBudget ${one.namespace}/${one.name} (${one.state})`).join(" and ");
      const otherwise = why === undefined ? "has not terminated yet" : `cannot be evicted: ${why}`;
      lines.push(`pod ${namespace}/${name} ${by === "" ? otherwise : `is protected by ${by}`}`);
    }
  }
  return lines;
}
