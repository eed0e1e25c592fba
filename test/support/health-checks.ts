/** Shows faults as a node's status does, for tests that assert on a check's name and message. */
import type { HealthProblem } from "../../api/checks/model.ts";
import { toFailedCheck } from "../../api/checks/report.ts";

export const asChecks = (problems: readonly HealthProblem[]): { name: string; message: string }[] =>
  problems.map(toFailedCheck).map(({ name, message = "" }) => ({ name, message }));

/** Like `asChecks`, with the fix after each message, as an event has it. */
export const asChecksWithFixes = (problems: readonly HealthProblem[]): ReturnType<typeof asChecks> =>
  problems.map(toFailedCheck).map(({ name, message, fix }) => ({ name, message: `${message}; ${fix}` }));
