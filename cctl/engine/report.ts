/** Builds the fields that every command with a cluster file has in its JSON or YAML output. */
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, flattenError } from "../../lib/core/app-error.ts";
import type { ChangeRecord } from "./record.ts";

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
    ...(error && { error: describeError(error) }),
    changes: changes.list(),
    machines: machines.map((one) => ({ name: one.label, ...one.fields, ...describeHealthAndDrift(one.status) })),
  };
}

function describeError(error: AppError) {
  const { code, message, hint, details } = flattenError(error);
  return { code, message, hint, details };
}

/** `drift` compares the machine with the document that it has, as `cctl status` does. */
export function describeHealthAndDrift(status: NodeAnswer | undefined) {
  return {
    health: {
      verdict: status?.health.verdict ?? "unknown",
      failedChecks: status?.health.checks.filter(({ ok }) => !ok) ?? [],
    },
    drift: { state: status?.config.state ?? "unknown", reasons: status?.config.reasons ?? [] },
  };
}
