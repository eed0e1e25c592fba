/**
 * Implements `cctl handover`, which stops Corium from managing the bootstrap CNI. In a cluster it runs on one
 * controller at a time, the leader last.
 */
import type { HandoverAnswer } from "../../api/wire.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { requireUserConfirmation } from "../shell/confirmation-prompt.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { followOperation } from "../shell/follow.ts";
import { checkSameClusterId } from "../nodes/identity.ts";
import { requireRecordedTogether } from "../nodes/same-cluster.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import type { LiveNode } from "../engine/model.ts";
import { orderForRestart } from "../engine/order.ts";
import { createRun } from "../engine/run.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type ControllerWithStatus, checkAllControllersListed, findLeaderName } from "../cluster/controllers.ts";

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
  const planned = await planAll(context, args.positionals);
  if (!planned.ok) return planned;
  const nodes = planned.value;
  const pending = orderForRestart(
    nodes.filter(({ answer }) => answer.status !== "unchanged"),
    "leader",
    findLeaderName(nodes),
  );
  if (context.output === "text") context.io.out(nodes.map(formatHandoverPlan).join(""));
  if (args.flags.has("dry-run") || pending.length === 0) {
    printResults(context, nodes);
    return ok(cctlExitCodes.done);
  }
  const names = pending.map(({ hostname }) => escapeControlChars(hostname)).join(", then ");
  const agreed = await requireUserConfirmation(context, `Stop managing the CNI on ${names}`);
  return agreed.ok ? handOverAll(context, nodes, pending) : agreed;
}

/** Dry-runs the handover on every node, so that any refusal comes before k0s is stopped anywhere. */
async function planAll(
  context: CctlContext,
  addresses: readonly string[],
): Promise<Result<readonly PlannedController[], AppError>> {
  const nodes: PlannedController[] = [];
  for (const address of addresses) {
    const client = await createNodeClient(context, address);
    if (!client.ok) return client;
    const { label } = client.value;
    if (nodes.some((node) => node.label === label)) return fail("usage", `${label} was given more than once`);
    const node = await client.value.get("/v1/node");
    if (!node.ok) return node;
    const answer = await client.value.post(`${HANDOVER_PATH}?dryRun=true`, {});
    if (!answer.ok) return answer;
    const planned = answer.value.json;
    const { controlPlane } = planned;
    const status = node.value.json;
    nodes.push({
      label,
      client: client.value,
      status,
      hostname: status.hostname,
      answer: planned,
      ...(controlPlane === undefined ? {} : { controlPlane }),
    });
  }
  // A single node with its own datastore has no other controllers to check.
  if (nodes.length === 1 && nodes[0]?.controlPlane === undefined) return ok(nodes);
  const sameCluster = checkSameClusterId(nodes.map(({ label, status }) => ({ label, node: status })));
  const together = sameCluster.ok ? await requireRecordedTogether(context, nodes) : sameCluster;
  const members = together.ok ? checkAllControllersListed(nodes) : together;
  return members.ok ? ok(nodes) : members;
}

function formatHandoverPlan({ label, answer: { status, stack, keptAt } }: PlannedController): string {
  const name = escapeControlChars(label);
  if (status === "unchanged")
    return `${name}: ${escapeControlChars(stack)} was already handed over; its files are kept in ${escapeControlChars(keptAt)}\n`;
  return `${name}: will stop k0scontroller, move the files of ${escapeControlChars(stack)} to ${escapeControlChars(keptAt)}, and start k0scontroller without them\n`;
}

async function handOverAll(
  context: CctlContext,
  nodes: readonly PlannedController[],
  pending: readonly PlannedController[],
): Promise<Result<number, AppError>> {
  const done: PlannedController[] = [];
  const run = createRun(context, nodes, { leader: findLeaderName(nodes) });
  const [failure] = await forEachNode(run, pending, {
    last: "leader",
    async work(node) {
      run.report(node.label, "restarting k0s");
      const answer = await handOverOne(context, node);
      if (!answer.ok) return answer;
      done.push({ ...node, answer: answer.value });
      if (context.output === "text") context.io.out(`${escapeControlChars(node.label)}: handed over\n`);
      return answer;
    },
  });
  if (failure !== undefined) {
    const remaining = pending.filter((node) => ![failure.node, ...done].some(({ label }) => label === node.label));
    return partialFailure(failure, nodes, [...done, ...nodes.filter(isDone)], remaining);
  }
  printResults(
    context,
    nodes.map((node) => done.find(({ label }) => label === node.label) ?? node),
  );
  return ok(cctlExitCodes.done);
}

const isDone = ({ answer }: PlannedController): boolean => answer.status === "unchanged";

async function handOverOne(
  context: CctlContext,
  { client }: PlannedController,
): Promise<Result<HandoverAnswer, AppError>> {
  const started = await client.post(HANDOVER_PATH, {});
  if (!started.ok) return started;
  const answer = started.value.json;
  if (answer.operation === undefined) return ok(answer);
  const followed = await followOperation(context, client, answer.operation);
  return followed.ok ? ok(answer) : followed;
}

function partialFailure(
  { node, error }: { readonly node: PlannedController; readonly error: AppError },
  nodes: readonly PlannedController[],
  done: readonly PlannedController[],
  remaining: readonly PlannedController[],
): Result<never, AppError> {
  if (nodes.length === 1) return { ok: false, error };
  const cause = stripNodeNameFromError(node.label, error);
  return fail(error.code, `the CNI handover failed on ${node.label}; the remaining controllers were not changed`, {
    cause,
    details: [
      ...done.map(({ label }) => `${label}: handed over`),
      `${node.label}: ${formatError(cause).split("\n")[0] ?? cause.message}`,
      ...remaining.map(({ label }) => `${label}: unchanged`),
    ],
    hint: "fix the problem, then run the command again with all controllers; completed handovers are kept",
  });
}

/** Prints JSON or YAML output: the response itself for one node, or a list by node for several. */
function printResults(context: CctlContext, nodes: readonly PlannedController[]): void {
  if (context.output === "text") return;
  printJsonOrYaml(
    context,
    nodes.length === 1 ? nodes[0]?.answer : nodes.map(({ label, answer }) => ({ node: label, answer })),
  );
}
