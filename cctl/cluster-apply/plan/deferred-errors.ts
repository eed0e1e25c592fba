/**
 * Decides about the errors in a cluster file that apply only to values which a node does not run yet. Neither a rule of a
 * newer release nor an expired certificate may block changes to a working cluster, and no such rule may stop a
 * restore or a replacement.
 */
import type { ClusterFile, DeferredError } from "../../../config/cluster/model.ts";
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import {
  ACCEPT_EARLIER_VALUES,
  isClusterWideField,
  isUnchangedField,
  mayHaveRunBefore,
  stopsEveryFirstBoot,
} from "../../../diff/proposal.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Finding, formatFinding } from "../../../lib/core/finding.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import { type ClusterSnapshot, mayBeReplaced, type PlannedMachine } from "../model.ts";
import { readBackedUpSettings } from "../../../config/old-defaults.ts";

const listDistinctFindings = (errors: readonly DeferredError[]): readonly Finding[] => [
  ...new Map(errors.map(({ finding }) => [formatFinding(finding), finding])).values(),
];

const stopsBlankMachine = ({ finding, isAddressConflict }: DeferredError): boolean =>
  isAddressConflict === true || stopsEveryFirstBoot(finding);

/** Refuses the file of a new cluster before any machine is booted or claimed. Otherwise it prints warnings. */
export function reportDeferredErrors(
  { io }: Pick<CctlContext, "io">,
  { file, machines }: ClusterFile,
  { isAnyMachineKnown, hasBackup }: { readonly isAnyMachineKnown: boolean; readonly hasBackup: boolean },
): Result<void, AppError> {
  const errors = machines.flatMap(({ deferredErrors = [] }) => deferredErrors);
  const refused = isAnyMachineKnown ? [] : listDistinctFindings(hasBackup ? errors.filter(stopsBlankMachine) : errors);
  if (refused.length > 0) {
    const details = refused.flatMap((finding) => formatFinding(finding).split("\n"));
    return fail("document", `${file} is invalid; nothing was changed`, { details });
  }
  for (const finding of listDistinctFindings(errors)) io.err(`${formatFinding({ ...finding, severity: "warning" })}\n`);
  return ok(undefined);
}

/** Returns the errors whose value is new: neither the machine, nor the one that it succeeds, nor its cluster had it. */
export function lintDeferredErrors({
  machines,
  request,
  restore,
}: Pick<ClusterSnapshot, "machines" | "request" | "restore">): readonly Finding[] {
  const backup = restore?.backup;
  const backedUp =
    backup &&
    parseDocument(backup.document, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited: readBackedUpSettings(backup) })
      .document;
  const known = machines
    .flatMap(({ status, action, current }) =>
      status.bootstrapped || action === "continue" ? (current?.document ?? []) : [],
    )
    .concat(backedUp ?? []);
  const isSpared = ({ machine, document, status, action, current }: PlannedMachine, error: DeferredError): boolean => {
    const { field } = error;
    const hasValue = (earlier: Document): boolean => isUnchangedField(field, document, earlier);
    if (status.bootstrapped && action !== "replace") return current !== undefined && hasValue(current.document);
    if (stopsBlankMachine(error)) return false;
    if (mayBeReplaced(request, machine)) return mayHaveRunBefore(field, document, known);
    // A controller that joins must have the same add-ons and manifests as the others.
    return isClusterWideField(field) && known.some(hasValue);
  };
  return listDistinctFindings(
    machines.flatMap((one) => (one.machine.deferredErrors ?? []).filter((error) => !isSpared(one, error))),
  );
}

/** A blank machine cannot tell which values are new, and `lintDeferredErrors` stops the plan for those that are. */
export const toEarlierValuesHeader = ({
  machine,
}: Pick<PlannedMachine, "machine">): Readonly<Record<string, string>> =>
  (machine.deferredErrors ?? []).length === 0 ? {} : ACCEPT_EARLIER_VALUES;
