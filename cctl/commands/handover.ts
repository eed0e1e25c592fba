/**
 * Implements `cctl handover`, which stops Corium from managing the bootstrap CNI. In a cluster it runs on one
 * controller at a time, the leader last.
 */
import type { HandoverAnswer } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { checkSameClusterId } from "../nodes/identity.ts";
import { requireRecordedTogether } from "../nodes/same-cluster.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import type { LiveNode, Known } from "../engine/model.ts";
import { orderForRestart } from "../engine/order.ts";
import { createRun, type Run, followAndRecord } from "../engine/run.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type ControllerWithStatus, checkAllControllersListed, findLeaderName } from "../cluster/controllers.ts";
import { loadNodes } from "../engine/load.ts";
import { readLiveNode } from "../engine/snapshot.ts";
import { runPlan } from "../engine/run-plan.ts";
import { printProgress } from "../engine/progress.ts";
import { failuresToResult } from "../engine/execute.ts";

const HANDOVER_PATH = "/v1/handover";

interface PlannedController extends ControllerWithStatus, LiveNode {
  readonly answer: HandoverAnswer;
}

export const cniHandoverCommand: CctlCommand = {
  words: ["handover"],
  operands: "ADDR…",
  summary: "Hand the bootstrap CNI over to GitOps, intact (name every controller)",
  example: "cctl handover c1 c2 c3 --dry-run",
  flags: [{ name: "dry-run", help: "Show the plan without executing it" }],
  run: handover,
};

async function handover(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const loaded = await loadNodes(context, args.positionals, dryRunHandover);
  if (!loaded.ok) return loaded;
  const { nodes } = loaded.value;
  const checked = await checkWholeCluster(context, nodes);
  if (!checked.ok) return checked;
  const leader = findLeaderName(nodes);
  const pending = orderForRestart(
    nodes.filter(({ answer }) => answer.status !== "unchanged"),
    "leader",
    leader,
  );
  const answers = new Map(nodes.map(({ label, answer }) => [label, answer]));
  const listAnswers = () =>
    nodes.length === 1 ? [...answers.values()][0] : [...answers].map(([node, answer]) => ({ node, answer }));
  return runPlan(createRun(context, nodes, { leader }), args, {
    text: nodes.map(formatHandoverPlan).join(""),
    data: listAnswers(),
    question: `Stop managing the CNI on ${pending.map(({ hostname }) => hostname).join(", then ")}`,
    phases: [{ kind: "handover" as const, steps: [], nodes: pending, stops: pending }],
    executors: { handover: (run, phase) => handOverInTurn(run, phase.nodes, answers) },
    finish: async () => ok({ text: "", data: listAnswers() }),
  });
}

/** Any refusal comes from this dry run, before k0s is stopped anywhere. */
async function dryRunHandover(client: NodeClient): Promise<Known<PlannedController>> {
  const node = await readLiveNode(client);
  if (!node.ok) return node;
  const planned = await client.post(`${HANDOVER_PATH}?dryRun=true`, {});
  if (!planned.ok) return planned;
  const answer = planned.value.json;
  const { controlPlane } = answer;
  return ok({ ...node.value, hostname: node.value.status.hostname, answer, ...(controlPlane && { controlPlane }) });
}

async function checkWholeCluster(
  context: CctlContext,
  nodes: readonly PlannedController[],
): Promise<Result<void, AppError>> {
  // A single node with its own datastore has no other controllers to check.
  if (nodes.length === 1 && nodes[0]?.controlPlane === undefined) return ok(undefined);
  const sameCluster = checkSameClusterId(nodes.map(({ label, status }) => ({ label, node: status })));
  const together = sameCluster.ok ? await requireRecordedTogether(context, nodes) : sameCluster;
  return together.ok ? checkAllControllersListed(nodes) : together;
}

function formatHandoverPlan({ label, answer: { status, stack, keptAt } }: PlannedController): string {
  const name = escapeControlChars(label);
  if (status === "unchanged")
    return `${name}: ${escapeControlChars(stack)} was already handed over; its files are kept in ${escapeControlChars(keptAt)}\n`;
  return `${name}: will stop k0scontroller, move the files of ${escapeControlChars(stack)} to ${escapeControlChars(keptAt)}, and start k0scontroller without them\n`;
}

async function handOverInTurn(
  run: Run,
  nodes: readonly PlannedController[],
  answers: Map<string, HandoverAnswer>,
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    last: "leader",
    async work(node, { context }) {
      const { label, client } = node;
      run.report(label, "restarting k0s");
      const started = run.changes.track(node, "", "handover started", await client.post(HANDOVER_PATH, {}));
      if (!started.ok) return started;
      answers.set(label, started.value.json);
      const ended = await followAndRecord(run, node, started.value.json.operation, "handed over");
      if (ended.ok) printProgress(context, `${label}: handed over`);
      return ended;
    },
  });
  return failuresToResult(
    failures,
    (label) => `the CNI handover stopped at ${label}`,
    "fix the problem, then run the command again with all controllers; completed handovers are kept",
  );
}
