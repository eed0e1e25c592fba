/** Builds the fields that every command with a cluster file has in its JSON or YAML output. */
import { describeHealth } from "../../api/messages/health.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ChangeRecord } from "./record.ts";
import type { Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { SelectedNodes } from "../nodes/cluster-nodes.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "../nodes/query-nodes.ts";
import { toErrorJson } from "../shell/print-failure.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { formatNodeNameAndAddress } from "../store/pins.ts";

export interface ReportedMachine {
  readonly label: string;
  /** The latest status. Undefined if the machine did not respond. */
  readonly status?: NodeAnswer | undefined;
  /** What the command itself reports about the machine. */
  readonly fields?: object | undefined;
}

export interface RunSummary {
  /** By default, this follows from the error and the changes. */
  readonly status?: "planned" | "refused" | "unchanged" | "applied" | "failed" | undefined;
  readonly error?: AppError | undefined;
  readonly changes: ChangeRecord;
  readonly machines: readonly ReportedMachine[];
}

export function buildRunReport({ status, error, changes, machines }: RunSummary) {
  const success = changes.isEmpty() ? "unchanged" : "applied";
  return {
    status: status ?? (error === undefined ? success : "failed"),
    ...(error && { error: toErrorJson(error) }),
    changes: changes.list(),
    machines: machines.map((one) => ({ name: one.label, ...one.fields, ...describeHealthAndDrift(one.status) })),
  };
}

/** `drift` compares the machine with the document that it has, as `cctl status` does. */
export function describeHealthAndDrift(status: NodeAnswer | undefined) {
  return {
    health: {
      verdict: status === undefined ? "unknown" : describeHealth(status),
      failedChecks: status?.health.checks.filter(({ ok }) => !ok) ?? [],
    },
    drift: { state: status?.config.state ?? "unknown", reasons: status?.config.reasons ?? [] },
  };
}

export interface FinishedRun extends Pick<RunSummary, "status" | "changes"> {
  readonly result: Result<unknown, AppError>;
  /** The command's own fields. */
  readonly fields: object;
}

/** Returns true if the run must end with `printRunReport`, and print no other JSON or YAML. */
export const needsRunReport = ({ output }: CctlContext, { pins }: SelectedNodes): boolean =>
  output !== "text" && pins !== undefined;

/** Queries the machines of a cluster file once more, and prints the run's one object. */
export async function printRunReport(
  context: CctlContext,
  { nodes: names, notEnrolled }: SelectedNodes,
  { result, status, changes, fields }: FinishedRun,
): Promise<void> {
  const queried =
    names.length === 0 ? undefined : await queryNodeStatuses(context, { names, withinMs: IDENTITY_TIMEOUT_MS });
  const found = queried?.ok === true ? queried.value : [];
  const machines = [
    ...found.map((one) => ({ label: one.name, status: one.status.ok ? one.status.value.node : undefined })),
    ...(notEnrolled?.names ?? []).map((label) => ({ label })),
  ];
  const report = buildRunReport({ ...(result.ok ? { status } : { error: result.error }), changes, machines });
  const namesByLabel = new Map(found.map(({ pinned, name }) => [pinned && formatNodeNameAndAddress(pinned), name]));
  const named = report.changes.map((row) => ({ ...row, node: namesByLabel.get(row.node) ?? row.node }));
  printJsonOrYaml(context, { ...report, changes: named, ...fields });
}
