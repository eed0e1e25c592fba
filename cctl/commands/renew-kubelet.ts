/** Implements `cctl pki renew-kubelet`, which brings back nodes whose kubelet certificate expired while they were off. */
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, clusterFileFlag } from "../cli/context.ts";
import { createNodeClient, type NodeClient } from "../client/client.ts";
import { listRespondingNodes, notEnrolledError, selectNodes, type SelectedNodes } from "../nodes/cluster-nodes.ts";
import { followOperation } from "../shell/follow.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "../nodes/query-nodes.ts";
import { createJoinToken } from "../cluster/join-tokens.ts";
import { reissueExpiredCertificate } from "./pki.ts";
import { needsRunReport, printRunReport } from "../engine/report.ts";
import { toErrorJson } from "../shell/print-failure.ts";
import { failuresToResult, firstFailureToResult } from "../engine/execute.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import { loadNodes } from "../engine/load.ts";
import { type Known, type LiveNode, formatLabels } from "../engine/model.ts";
import { isK0sDown, hasExpiredCertificate } from "../engine/order.ts";
import { formatLines, printProgress } from "../engine/progress.ts";
import { type Run, createRun, followAndRecord } from "../engine/run.ts";
import { runPlan } from "../engine/run-plan.ts";
import { readLiveNode } from "../engine/snapshot.ts";

export const renewKubeletCommand: CctlCommand = {
  words: ["pki", "renew-kubelet"],
  operands: "[ADDR…]",
  summary: "Renew expired kubelet certificates, and restart k0s on those nodes",
  example: "cctl pki renew-kubelet -f cluster.yaml",
  flags: [clusterFileFlag],
  run: renewKubelets,
};

const PATH = "/v1/kubelet/certificate";
/** A controller that has just been switched on or restarted may need this long for its first heartbeat. */
const QUORUM_RETRY = { retryForMs: 2 * 60_000 };

type ListNodes = () => ReturnType<typeof queryNodeStatuses>;

interface Renewal extends Run {
  readonly outcomes: Map<string, "renewed" | "unchanged" | "failed" | "untouched">;
  /** Lists the nodes among which a worker's controllers are. */
  readonly listNodes: ListNodes;
}

const isWorker = ({ status }: LiveNode): boolean => status.role === "worker";

async function renewKubelets(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const selected = await selectNodes(context, args);
  if (!selected.ok) return selected;
  const { nodes: names, notEnrolled, pins } = selected.value;
  if (names.length === 0) {
    if (notEnrolled !== undefined) return err(notEnrolledError(notEnrolled.names, notEnrolled.path));
    return fail("usage", "give a list of nodes, or a cluster file with -f");
  }
  const reissued = await reissueExpiredCertificate(context);
  if (!reissued.ok) return reissued;
  let known: ReturnType<ListNodes> | undefined;
  const run: Renewal = {
    // The nodes may be in different clusters, so each controller makes its own quorum check.
    ...createRun(context, []),
    outcomes: new Map(),
    listNodes: () => (known ??= queryNodeStatuses(context, { ...(pins && { names }), withinMs: IDENTITY_TIMEOUT_MS })),
  };
  const result = await planAndRenew(run, args, selected.value);
  if (context.output === "text") return result;
  const fields = { nodes: [...run.outcomes].map(([name, status]) => ({ name, status })) };
  if (needsRunReport(context, selected.value))
    await printRunReport(context, selected.value, { result, changes: run.changes, fields });
  else printJsonOrYaml(context, fields);
  // A node's refusal must not follow as a second document.
  return result.ok ? result : err(toErrorJson(result.error));
}

/** A node that cannot be checked fails the command only at the end, so that the others still come back. */
async function planAndRenew(
  run: Renewal,
  args: ParsedArguments,
  { nodes: names, checkIdentities }: SelectedNodes,
): Promise<Result<number, AppError>> {
  const { context, outcomes } = run;
  const skips = ["unreachable", "wrong-peer", "locked", "not-authorised"] as const;
  const loaded = await loadNodes(context, [...new Set(names)], readLiveNode, { skips, checkIdentities });
  if (!loaded.ok) return loaded;
  const unchecked = loaded.value.skipped.map(({ node, error }) => ({
    node: { label: node.name },
    error,
    hasStarted: false,
  }));
  const due: LiveNode[] = [];
  for (const found of loaded.value.nodes) {
    const node = { ...found, label: found.client.name };
    const isDue = await checkRenewalIsDue(context, node);
    outcomes.set(node.label, isDue.ok && isDue.value ? "untouched" : "unchanged");
    if (!isDue.ok) unchecked.push({ node, error: isDue.error, hasStarted: false });
    else if (isDue.value) due.push(node);
    else printProgress(context, `${node.label}: no renewal needed`);
  }
  for (const { node } of unchecked) {
    outcomes.set(node.label, "failed");
    printProgress(context, `${node.label}: failed`);
  }
  const phase = planRenewal(due);
  return runPlan(run, args, {
    text: formatLines(phase.steps),
    question: undefined,
    phases: [phase],
    executors: { renew: (_run, { nodes }) => renewInTurn(run, nodes) },
    async finish() {
      const checked = firstFailureToResult(unchecked);
      return checked.ok ? ok({ text: "" }) : checked;
    },
  });
}

async function checkRenewalIsDue(context: CctlContext, { label, client, status }: LiveNode): Promise<Known<boolean>> {
  // A controller that has just been switched on may be renewing its certificates by itself.
  if (status.operation?.kind === "certificate-renew") {
    const followed = await followOperation(context, client, status.operation.id);
    if (!followed.ok)
      return fail(followed.error.code, `${label} was already renewing its certificates`, { cause: followed.error });
  }
  const plan = await client.post(`${PATH}?dryRun=true`, {});
  return plan.ok ? ok(plan.value.json.status !== "unchanged") : plan;
}

/** Controllers come first, because they sign the workers' certificates. Those that may be down go before the others. */
function planRenewal(due: readonly LiveNode[]) {
  const rank = (node: LiveNode): number => (isK0sDown(node) ? 0 : hasExpiredCertificate(node) ? 1 : 2);
  const stops = due.filter((node) => !isWorker(node)).toSorted((a, b) => rank(a) - rank(b));
  const nodes = [...stops, ...due.filter(isWorker)];
  const steps = nodes.length === 0 ? [] : [`renew and restart k0s, one node at a time: ${formatLabels(nodes)}`];
  return { kind: "renew", nodes, stops, steps } as const;
}

async function renewInTurn(run: Renewal, nodes: readonly LiveNode[]): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, { quorumRetry: QUORUM_RETRY, work: (node) => renewNode(run, node) });
  for (const { node, hasStarted } of failures) if (hasStarted) run.outcomes.set(node.label, "failed");
  const hint = "fix the cause and run the same command again, or name only the other nodes; renewed nodes are skipped";
  return failuresToResult(failures, (label) => `the renewal stopped at ${label}`, hint);
}

async function renewNode(run: Renewal, node: LiveNode): Promise<Result<unknown, AppError>> {
  const { context, changes, outcomes, listNodes } = run;
  const { label, client, status } = node;
  const token = isWorker(node) ? await createTokenFor(context, label, status, listNodes) : undefined;
  if (token?.ok === false) return token;
  const response = await client.post(PATH, token === undefined ? {} : { token: token.value });
  if (response.ok && response.value.json.operation === undefined) return ok(outcomes.set(label, "unchanged"));
  const started = changes.track(node, "", "renewal started", response);
  const ended = started.ok ? await followAndRecord(run, node, started.value.json.operation, "renewed") : started;
  if (!ended.ok) return ended;
  outcomes.set(label, "renewed");
  return ok(printProgress(context, `${label}: renewed the kubelet certificate`));
}

/** Finds the worker's controllers by the cluster's CA, because several clusters may have the same name. */
async function createTokenFor(
  context: CctlContext,
  name: string,
  { clusterID }: NodeAnswer,
  listNodes: ListNodes,
): Promise<Result<string, AppError>> {
  const known = await listNodes();
  if (!known.ok) return known;
  const issuers: NodeClient[] = [];
  for (const { address, node } of listRespondingNodes(known.value)) {
    if (node.role === "worker" || clusterID === undefined || node.clusterID !== clusterID) continue;
    const client = await createNodeClient(context, address);
    if (!client.ok) return client;
    issuers.push(client.value);
  }
  if (issuers.length > 0) return createJoinToken(context, issuers, "worker");
  return fail("not-in-service", `no controller of the cluster that ${name} joined responds`, {
    hint: `switch the controllers on, and check that \`cctl nodes\` lists them; if the cluster was recreated, run \`cctl reset ${name}\``,
  });
}
