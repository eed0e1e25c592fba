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
import { type Result, ok } from "../../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, clusterFileFlag } from "../../cli/context.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { type Run, createRun, followAndRecord } from "../../engine/run.ts";
import { type DefragPhase, type EtcdNode, planDefrag } from "./plan.ts";
import { surveyEtcdNodes } from "./survey.ts";
import { runPlan } from "../../engine/run-plan.ts";
import { formatLines, printProgress } from "../../engine/progress.ts";
import { selectNodes, type SelectedNodes } from "../../nodes/cluster-nodes.ts";
import { needsRunReport, printRunReport } from "../../engine/report.ts";
import { type ChangeRecord, createChangeRecord } from "../../engine/record.ts";
import { printJsonOrYaml } from "../../shell/print-response.ts";

export const clusterDefragCommand: CctlCommand = {
  words: ["cluster", "defrag"],
  operands: "[ADDR…]",
  summary: "Compact and defragment etcd, and clear its NOSPACE alarm",
  example: "cctl cluster defrag c1 c2 c3",
  flags: [clusterFileFlag, { name: "dry-run", help: "Show the plan without executing it" }],
  run: defragmentCluster,
};

interface MemberReport {
  readonly name: string;
  readonly before: DatastoreAnswer;
  /** Absent unless the defragmentation has succeeded. */
  readonly after?: DatastoreAnswer;
}

interface DefragProgress {
  readonly changes: ChangeRecord;
  members: readonly MemberReport[];
}

async function defragmentCluster(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const selected = await selectNodes(context, args);
  if (!selected.ok) return selected;
  const progress: DefragProgress = { changes: createChangeRecord(), members: [] };
  const result = await planAndDefragment(context, args, selected.value, progress);
  const { changes, members } = progress;
  const status = args.flags.has("dry-run") ? "planned" : undefined;
  if (needsRunReport(context, selected.value))
    await printRunReport(context, selected.value, { result, status, changes, fields: { members } });
  else if (result.ok && context.output !== "text") printJsonOrYaml(context, { members });
  return result;
}

async function planAndDefragment(
  context: CctlContext,
  args: ParsedArguments,
  selected: SelectedNodes,
  progress: DefragProgress,
): Promise<Result<number, AppError>> {
  const surveyed = await surveyEtcdNodes(context, selected);
  const phase = surveyed.ok ? planDefrag(surveyed.value) : surveyed;
  if (!phase.ok) return phase;
  const { nodes, steps } = phase.value;
  const note = "a controller's Kubernetes API pauses during its turn; pods keep running, and no object is deleted";
  progress.members = nodes.map(({ member }) => ({ name: member.name, before: member.datastore }));
  return runPlan(createRun(context, nodes, { changes: progress.changes }), args, {
    text: formatLines([...steps.map((step, at) => `${at + 1}. ${step}`), note]),
    question: "Defragment etcd",
    phases: [phase.value],
    executors: { defrag: defragmentInTurn },
    async finish() {
      const members = await verifyMembers(context, nodes);
      if (members.ok) progress.members = members.value;
      return members.ok ? ok({ text: "" }) : members;
    },
  });
}

/** Each node checks the other members again when its turn comes. */
async function defragmentInTurn(run: Run, { nodes }: DefragPhase): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    async work(node, { remaining }) {
      run.report(node.label, "defragmenting");
      const response = await node.client.post("/v1/etcd/defrag", { last: remaining.length === 0 });
      const started = run.changes.track(node, "", "defragmentation started", response);
      return started.ok ? followAndRecord(run, node, started.value.json.operation, "defragmented") : started;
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
    printProgress(context, `${label}: now ${describeDatastoreSize(after)}`);
    reports.push({ name: member.name, before: member.datastore, after });
  }
  const full =
    reports.find(({ after }) => after.sizeBytes >= (after.quotaBytes ?? Infinity)) ??
    reports.find(({ after }) => after.alarms.length > 0);
  if (full !== undefined) {
    const hint = formatLiveDataHint(full.after, command);
    return fail("no-room", `the datastore on ${full.name} is still full: ${describeDatastore(full.after)}`, { hint });
  }
  printProgress(context, "finished: etcd has no alarm, and a test write succeeded");
  const nearlyFull = reports.find(({ after }) => isNearQuota(after));
  if (nearlyFull !== undefined)
    context.io.err(
      `cctl: warning: etcd is still close to its quota; ${formatLiveDataHint(nearlyFull.after, command)}\n`,
    );
  return ok(reports);
}
