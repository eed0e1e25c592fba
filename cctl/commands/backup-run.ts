/** Implements `cctl backup run` for one node, several nodes or the machines of a cluster file. */
import type { BackupStanding } from "../../api/backup.ts";
import { type BackupGaps, describeBackupGaps } from "../../api/messages/backup-warnings.ts";
import type { VolumeBackupAnswer } from "../../api/volume-backup.ts";
import { type AppError, appError, fail, formatErrorOnOneLine, hasErrorCode } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { createBackup } from "../actions/backup.ts";
import { backUpVolumesIfScheduled } from "../actions/volume-backup.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes, clusterFileFlag } from "../cli/context.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import { type RunNode, formatLabels } from "../engine/model.ts";
import { buildRunReport } from "../engine/report.ts";
import { runPlan } from "../engine/run-plan.ts";
import { type Run, createRun } from "../engine/run.ts";
import { type SelectedNodes, listRespondingNodes, notEnrolledError, selectNodes } from "../nodes/cluster-nodes.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "../nodes/query-nodes.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatVolumeTable } from "../output/volume-backup.ts";
import { printIfText, printJsonOrYaml } from "../shell/print-response.ts";

type CommandResult = Promise<Result<number, AppError>>;

/** What one node has stored. It may have an error too, if only one of its two backups failed. */
interface BackupOutcome extends BackupGaps {
  readonly name?: string;
  readonly volumes?: VolumeBackupAnswer["volumes"];
  readonly error?: AppError | undefined;
  /** True if the error only means that the node's document schedules no backup. */
  readonly isUnscheduled?: boolean;
}

interface Machine extends RunNode {
  /** Why the machine's status is unknown. */
  readonly error?: AppError;
  /** What the report says about its backup. */
  fields?: object;
}

export const backupRunCommand: CctlCommand = {
  words: ["backup", "run"],
  operands: "[ADDR…]",
  summary: "Run the scheduled backups of nodes now, one node at a time",
  example: "cctl backup run -f cluster.yaml",
  flags: [clusterFileFlag],
  run: runBackups,
};

async function runBackups(context: CctlContext, args: ParsedArguments): CommandResult {
  const selected = await selectNodes(context, args);
  if (!selected.ok) return selected;
  const { nodes, pins, notEnrolled } = selected.value;
  if (notEnrolled !== undefined) return err(notEnrolledError(notEnrolled.names, notEnrolled.path));
  if (nodes[0] === undefined) return fail("usage", "name the nodes to back up, or pass a cluster file with -f");
  if (pins !== undefined || nodes.length > 1) return backUpNodes(context, args, selected.value);
  const { name, notRunning, unmanagedFiles, volumes, error } = await backUpNode(context, nodes[0]);
  if (error !== undefined) return err(error);
  if (context.output !== "text") printJsonOrYaml(context, { name, notRunning, unmanagedFiles, volumes });
  return ok(cctlExitCodes.done);
}

async function backUpNodes(context: CctlContext, args: ParsedArguments, selected: SelectedNodes): CommandResult {
  const names = [...new Set(selected.nodes)];
  const statuses = await queryNodeStatuses(context, { names, withinMs: IDENTITY_TIMEOUT_MS });
  if (!statuses.ok) return statuses;
  const checked = selected.checkIdentities?.(listRespondingNodes(statuses.value));
  if (checked?.ok === false) return checked;
  const machines = statuses.value.map(({ name: label, status }): Machine =>
    status.ok ? { label, status: status.value.node } : { label, error: status.error },
  );
  const run = createRun(context, []);
  const result = await runPlan(run, args, {
    text: "",
    question: undefined,
    phases: [{ kind: "backup" as const, steps: [], nodes: machines, stops: [] }],
    executors: { backup: () => backUpInTurn(run, machines, selected.file !== undefined) },
    finish: async () => (run.changes.isEmpty() ? err(NOTHING_SCHEDULED) : ok({ text: "" })),
  });
  const report = buildRunReport({ error: result.ok ? undefined : result.error, changes: run.changes, machines });
  if (context.output !== "text")
    printJsonOrYaml(context, { ...report, changes: report.changes.filter(({ changes }) => changes.length > 0) });
  return result;
}

const NOTHING_SCHEDULED = appError("not-scheduled", "no machine has scheduled backups, so nothing was backed up", {
  hint: "add a backup block to the file, or remove its enabled: false, and apply it",
});

/** Takes one node at a time, so that the replicas of an application are never paused together. */
async function backUpInTurn(
  run: Run,
  machines: readonly Machine[],
  isFromFile: boolean,
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, machines, {
    continuesAfter: "failure",
    async work(machine, { context }) {
      printIfText(context, `${escapeControlChars(machine.label)}:\n`);
      const outcome: BackupOutcome = machine.error
        ? { error: machine.error }
        : await backUpNode(context, machine.label);
      const { name, notRunning, unmanagedFiles, volumes, error } = outcome;
      machine.fields = { backup: name, notRunning, unmanagedFiles, volumes };
      if (name !== undefined) run.changes.set(machine, "control plane", "backed up");
      if (volumes !== undefined) run.changes.set(machine, "volumes", "backed up");
      if (error === undefined) return ok(undefined);
      const isSkipped = isFromFile && outcome.isUnscheduled === true;
      printIfText(context, isSkipped ? "skipped, because its document schedules no backup\n" : "failed\n");
      return isSkipped ? ok(undefined) : err(error);
    },
  });
  // An interruption, or else the first failure, determines the exit code.
  const deciding = failures.find(({ error }) => error.code === "interrupted") ?? failures[0];
  if (deciding === undefined) return ok(undefined);
  const details = failures.map(({ node, error }) => `${node.label}: ${formatErrorOnOneLine(error)}`);
  return fail(deciding.error.code, `failed to back up ${formatLabels(failures.map(({ node }) => node))}`, { details });
}

/** Prints where the new backup is and what it lacks, and returns the latter. */
async function reportStoredBackup(context: CctlContext, client: NodeClient, name: string): Promise<BackupGaps> {
  const status = await client.get("/v1/node");
  const { good, isLocalOnly }: Partial<BackupStanding> = (status.ok ? status.value.json.backup : undefined) ?? {};
  const where = isLocalOnly === true ? ", on this node only" : "";
  printIfText(context, `backup ${escapeControlChars(name)} was stored and verified by reading it back${where}\n`);
  const gaps = good?.name === name ? { notRunning: good.notRunning, unmanagedFiles: good.unmanagedFiles } : {};
  for (const warning of describeBackupGaps(gaps)) printIfText(context, `warning: ${escapeControlChars(warning)}\n`);
  return gaps;
}

/** Backs up the control plane and then the volumes. A failure of one does not prevent the other. */
async function backUpNode(context: CctlContext, node: string): Promise<BackupOutcome> {
  const client = await createNodeClient(context, node);
  if (!client.ok) return { error: client.error };
  const name = await createBackup(context, client.value, { scheduled: true });
  if (!name.ok && (context.io.signal.aborted || name.error.code === "unreachable")) return { error: name.error };
  const gaps = name.ok ? await reportStoredBackup(context, client.value, name.value) : {};
  const copied = await backUpVolumesIfScheduled(context, client.value);
  if (copied?.ok === true) printIfText(context, formatVolumeTable(copied.value, context.clock.nowMs()));
  const volumes: BackupOutcome = copied?.ok === true ? { volumes: copied.value.volumes } : { error: copied?.error };
  if (name.ok) return { name: name.value, ...gaps, ...volumes };
  const { error } = name;
  if (copied === undefined) return { error, isUnscheduled: hasErrorCode(error, "not-a-controller", "not-scheduled") };
  if (error.code === "not-a-controller") return volumes;
  if (copied.ok || copied.error.code === error.code) return { ...volumes, error };
  return { error: { ...error, details: [...(error.details ?? []), formatErrorOnOneLine(copied.error)] } };
}
