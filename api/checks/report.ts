/** Turns the faults that a node has found into the checks of its status, its verdict and its events. */
import type { NodeAnswer } from "../node.ts";
import type { CheckKind } from "./kind.ts";
import type { CheckIdentity, HealthCheck, HealthProblem } from "./model.ts";
import { CHECK_KINDS } from "./table.ts";

/** Fills in one of the texts of a `CheckKind`. */
export const fillCheckText = (
  text: string,
  values: { readonly subject?: string | undefined; readonly cause?: string },
): string => text.replace(/\{(subject|cause)\}/g, (_, key: "subject" | "cause") => values[key] ?? "");

export const formatCheckName = (check: CheckIdentity): string => fillCheckText(CHECK_KINDS[check.code].name, check);

export const formatFix = (problem: HealthProblem): string =>
  problem.fix ?? fillCheckText(CHECK_KINDS[problem.code].fix, problem);

export const formatSummary = (problem: HealthProblem): string =>
  problem.summary ?? fillCheckText(CHECK_KINDS[problem.code].summary, problem);

/** Returns the cause followed by the fix, for a text that already names its subject. */
export const formatCauseAndFix = (problem: HealthProblem): string => `${problem.cause}; ${formatFix(problem)}`;

export const toPassedCheck = (check: CheckIdentity): HealthCheck => ({
  name: formatCheckName(check),
  ok: true,
  code: check.code,
  ...(check.subject !== undefined && { subject: check.subject }),
});

export function toFailedCheck(problem: HealthProblem): HealthCheck {
  return {
    ...toPassedCheck(problem),
    ok: false,
    message: problem.cause,
    summary: formatSummary(problem),
    fix: formatFix(problem),
  };
}

export function evaluateVerdict(problems: readonly CheckIdentity[]): NodeAnswer["health"]["verdict"] {
  if (problems.length === 0) return "healthy";
  return problems.some(({ code }) => CHECK_KINDS[code].severity === "unhealthy") ? "unhealthy" : "degraded";
}

/** Returns the severity and the message of the event that announces a fault. */
export function describeProblemEvent(problem: HealthProblem): {
  readonly severity: "warning" | "error";
  readonly message: string;
} {
  const { severity, isUrgent, isSentence }: CheckKind = CHECK_KINDS[problem.code];
  return {
    severity: severity === "unhealthy" || isUrgent === true ? "error" : "warning",
    message: `${isSentence === true ? "" : `${formatCheckName(problem)}: `}${formatCauseAndFix(problem)}`,
  };
}

/** Joins several faults of one kind into the one check that reports them, or into none. */
export function joinProblems(problems: readonly HealthProblem[]): readonly HealthProblem[] {
  const [first] = problems;
  if (first === undefined || problems.length === 1) return problems;
  const join = (texts: readonly string[]): string => [...new Set(texts)].join("; ");
  const subjects = problems.flatMap(({ subject }) => subject ?? []);
  return [
    {
      code: first.code,
      ...(subjects.length > 0 && { subject: subjects.join(" and ") }),
      cause: join(problems.map(({ cause }) => cause)),
      fix: join(problems.map(formatFix)),
    },
  ];
}

/** Returns the subject of the checks on k0s: its unit, as `cctl logs` and `cctl restart` take it. */
export const formatK0sUnit = (kubernetes: NodeAnswer["kubernetes"]): string =>
  kubernetes?.service.replace(/\.service$/, "") ?? "UNIT";
