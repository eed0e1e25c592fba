/** Implements `cctl cluster defrag`. It takes no lock in the cluster, because a full etcd could not store one. */
import type { DatastoreAnswer } from "../../../api/datastore.ts";
import {
  describeDatastore,
  describeDatastoreSize,
  formatLiveDataHint,
  isNearQuota,
} from "../../../api/messages/datastore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../../cli/context.ts";
import { requiredClusterFileFlag } from "../../cli/required-cluster-file.ts";
import { requireUserConfirmation } from "../../shell/confirmation-prompt.ts";
import { followOperation } from "../../shell/follow.ts";
import { printJsonOrYaml } from "../../shell/print-response.ts";
import { executePhases, failuresToResult, withChangeRecord } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { type Run, createRun } from "../../engine/run.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { type DefragPhase, type EtcdNode, planDefrag } from "./plan.ts";
import { surveyEtcdNodes } from "./survey.ts";

export const clusterDefragCommand: CctlCommand = {
  words: ["cluster", "defrag"],
  operands: "[ADDR…]",
  summary: "Compact and defragment etcd, and clear its NOSPACE alarm",
  example: "cctl cluster defrag c1 c2 c3",
  flags: [requiredClusterFileFlag, { name: "dry-run", help: "Show the plan without executing it" }],
  run: defragmentCluster,
};

interface MemberReport {
  readonly name: string;
  readonly before: DatastoreAnswer;
  /** Absent in a dry run. */
  readonly after?: DatastoreAnswer;
}

function printLine({ output, io }: CctlContext, line: string): void {
  if (output === "text") io.out(`${escapeControlChars(line)}\n`);
}

async function defragmentCluster(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const nodes = await surveyEtcdNodes(context, args);
  const phase = nodes.ok ? planDefrag(nodes.value) : nodes;
  if (!phase.ok) return phase;
  for (const [at, step] of phase.value.steps.entries()) printLine(context, `${at + 1}. ${step}`);
  printLine(
    context,
    "a controller's Kubernetes API pauses during its turn; pods keep running, and no object is deleted",
  );
  const members: Result<readonly MemberReport[], AppError> = args.flags.has("dry-run")
    ? ok(phase.value.nodes.map(({ member }) => ({ name: member.name, before: member.datastore })))
    : await confirmAndExecute(context, phase.value);
  if (!members.ok) return members;
  if (context.output !== "text") printJsonOrYaml(context, { members: members.value });
  return ok(cctlExitCodes.done);
}

async function confirmAndExecute(
  context: CctlContext,
  phase: DefragPhase,
): Promise<Result<readonly MemberReport[], AppError>> {
  const agreed = await requireUserConfirmation(context, "Defragment etcd");
  if (!agreed.ok) return agreed;
  const run = createRun(context, phase.nodes);
  const executed = await executePhases(run, [phase], { defrag: defragmentInTurn });
  const verified = executed.ok ? await verifyMembers(context, phase.nodes) : executed;
  return verified.ok
    ? verified
    : err(withChangeRecord(verified.error, run.changes, "fix the cause, then run the same command again"));
}

/** Each node checks the other members again when its turn comes. */
async function defragmentInTurn(run: Run, { nodes }: DefragPhase): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    async work(node, { context, remaining }) {
      run.report(node.label, "defragmenting");
      const response = await node.client.post("/v1/etcd/defrag", { last: remaining.length === 0 });
      const started = run.changes.track(node, "", "defragmentation started", response);
      const ended = started.ok ? await followOperation(context, node.client, started.value.json.operation) : started;
      if (ended.ok) run.changes.set(node, "", "defragmented");
      else if (ended.error.code === "operation") run.changes.set(node, "", "its defrag operation failed");
      return ended;
    },
  });
  return failuresToResult(failures, (label) => `the defragmentation stopped at ${label}`);
}

/** The test write went through one member. Another one, with a smaller quota, may have raised the alarm again. */
async function verifyMembers(
  context: CctlContext,
  nodes: readonly EtcdNode[],
): Promise<Result<readonly MemberReport[], AppError>> {
  const command = `cctl cluster defrag ${nodes.map(({ client }) => client.name).join(" ")}`;
  const reports: Required<MemberReport>[] = [];
  for (const { label, client, member } of nodes) {
    const response = await client.get("/v1/etcd");
    if (!response.ok) return response;
    const after = response.value.json.datastore;
    printLine(context, `${label}: now ${describeDatastoreSize(after)}`);
    reports.push({ name: member.name, before: member.datastore, after });
  }
  const full =
    reports.find(({ after }) => after.sizeBytes >= (after.quotaBytes ?? Infinity)) ??
    reports.find(({ after }) => after.alarms.length > 0);
  if (full !== undefined) {
    const hint = formatLiveDataHint(full.after, command);
    return fail("no-room", `the datastore on ${full.name} is still full: ${describeDatastore(full.after)}`, { hint });
  }
  printLine(context, "finished: etcd has no alarm, and a test write succeeded");
  const nearlyFull = reports.find(({ after }) => isNearQuota(after));
  if (nearlyFull !== undefined)
    context.io.err(
      `cctl: warning: etcd is still close to its quota; ${formatLiveDataHint(nearlyFull.after, command)}\n`,
    );
  return ok(reports);
}
