/** Lists a node's faults, each with its fix and the tab that has the details. */
import { DRIFT_FIX, listFaults, listOtherDriftReasons } from "../../../api/checks/faults.ts";
import type { NodeAnswer } from "../../../api/wire.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Operation } from "../../../api/records.ts";
import { formatKernelArgsLines } from "../../../api/messages/upgrade-lines.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { findFaultyArray, formatInactiveRaidMembers, withArrayLevelAndProgress } from "../../output/arrays.ts";
import { isAwaitingDocument } from "../../output/status.ts";
import type { FaultWithHint, NodeTabName } from "../model.ts";
import { uiStyledLine, styledLineWithCommands } from "./lines.ts";

type NextStep = readonly [tab: NodeTabName, hint: string];

export function listNodeFaults(node: NodeAnswer, name: string): readonly FaultWithHint[] {
  const fault = (subject: string, problem: string, [tab, hint]: NextStep): FaultWithHint => ({
    subject: escapeControlChars(subject),
    what: styledLineWithCommands(problem, name),
    hint: styledLineWithCommands(hint, name),
    tab,
  });
  const faults = listFaults(node).map((each) => {
    const array = findFaultyArray(node, each);
    const parts = array
      ? [withArrayLevelAndProgress(each.cause, array), ...formatInactiveRaidMembers(array)]
      : [each.cause];
    return fault(each.name, parts.join("; "), [each.kind.area, each.fix]);
  });
  const [, pendingArgs, nextStep] = node.upgrade === undefined ? [] : formatKernelArgsLines(node.upgrade);
  if (pendingArgs !== undefined && nextStep !== undefined)
    faults.push(fault("kernel arguments pending", pendingArgs[1], ["status", nextStep[1]]));
  const { state } = node.config;
  if (isAwaitingDocument(node))
    return [...faults, fault("configuration", "the node has no document yet", ["status", NO_DOCUMENT_HINT])];
  // A change awaiting confirmation also makes the configuration pending. It is shown as an operation, so it is left out
  // here.
  const driftReasons = listOtherDriftReasons(node).filter(
    (reason) => !reason.startsWith(`operation ${node.operation?.id} `),
  );
  if (driftReasons.length === 0) return faults;
  const hint = state === "drifted" ? DRIFT_FIX : PENDING_HINT;
  return [...faults, fault(`configuration ${state}`, driftReasons.join("; "), ["configuration", hint])];
}

const NO_DOCUMENT_HINT = "apply one with `cctl apply NODE --file FILE`";
const PENDING_HINT = "apply the intended document; changes that cannot be applied to a running node are marked";

export const uiFaultFromError = (subject: string, { message, details = [], hint }: AppError): FaultWithHint => ({
  subject,
  what: uiStyledLine([message, ...details].join("; ").replace(/\s+/g, " ")),
  hint: uiStyledLine((hint ?? "check the node's console").replace(/\n\s*/g, "; ")),
});

/**
 * Reports a failed or rolled-back operation as a fault. Otherwise a rollback would leave only a healthy-looking node.
 */
export const faultFromFailedOperation = (
  { id, kind, phase, failureReason = "no reason given" }: Operation,
  name: string,
): FaultWithHint => ({
  subject: escapeControlChars(`${kind} ${phase}`),
  what: uiStyledLine(failureReason.split("\n", 1)[0]),
  hint: styledLineWithCommands(`run \`cctl operations NODE ${id}\` to see which steps completed`, name),
  tab: "operations",
});
