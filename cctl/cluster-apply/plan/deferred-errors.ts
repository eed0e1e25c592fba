/**
 * Decides about the errors in a cluster file that apply only to values which a node does not run yet. Neither a rule of a
 * newer release nor an expired certificate may block changes to a working cluster.
 */
import type { ClusterFile, DeferredError } from "../../../config/cluster/model.ts";
import { isUnchangedField } from "../../../diff/proposal.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Finding, formatFinding } from "../../../lib/core/finding.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { PlannedMachine } from "../model.ts";

const listDistinctFindings = (errors: readonly DeferredError[]): readonly Finding[] => [
  ...new Map(errors.map(({ finding }) => [formatFinding(finding), finding])).values(),
];

/** Refuses the file of a new cluster before any machine is booted or claimed. Otherwise it prints warnings. */
export function reportDeferredErrors(
  { io }: Pick<CctlContext, "io">,
  { file, machines }: ClusterFile,
  isAnyMachineKnown: boolean,
): Result<void, AppError> {
  const findings = listDistinctFindings(machines.flatMap(({ deferredErrors = [] }) => deferredErrors));
  if (findings.length > 0 && !isAnyMachineKnown) {
    const details = findings.flatMap((finding) => formatFinding(finding).split("\n"));
    return fail("document", `${file} is invalid; nothing was changed`, { details });
  }
  for (const finding of findings) io.err(`${formatFinding({ ...finding, severity: "warning" })}\n`);
  return ok(undefined);
}

/** Returns the errors whose value is new to a machine. After a reset, every value is new. */
export const lintDeferredErrors = (machines: readonly PlannedMachine[]): readonly Finding[] =>
  listDistinctFindings(
    machines.flatMap(({ machine: { deferredErrors = [], settings }, status, action, current }) => {
      const running = status.bootstrapped && action !== "replace" ? current?.document : undefined;
      return deferredErrors.filter(({ field }) => running === undefined || !isUnchangedField(field, settings, running));
    }),
  );
