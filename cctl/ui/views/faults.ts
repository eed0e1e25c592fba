/** Lists a node's faults, each with a hint: the node's own advice if it gives any, otherwise where to look next. */
import type { NodeAnswer } from "../../../api/wire.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Operation } from "../../../api/records.ts";
import { formatKernelArgsLines } from "../../../api/messages/upgrade-lines.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { formatArrayRepairHint, formatInactiveRaidMembers, withArrayLevelAndProgress } from "../../output/arrays.ts";
import { isAwaitingDocument, driftReasonsNotInHealthChecks } from "../../output/status.ts";
import type { FaultWithHint, NodeTabName } from "../model.ts";
import { uiStyledLine, styledLineWithCommands } from "./lines.ts";

type NextStep = readonly [tab: NodeTabName, hint: string];

const DEFAULT_STEP: NextStep = [
  "events",
  "check the node's events for when this started, and `cctl logs NODE` for details",
];

/** The next step for a failed health check, keyed by the first word of the check's name. */
const NEXT_STEP_BY_CHECK = new Map<string, NextStep>([
  ["k0s", ["logs", "check the k0s log for why it stopped, then run `cctl restart NODE UNIT`"]],
  ["node", ["logs", "check the k0s log for what the kubelet is waiting for"]],
  ["array", ["storage", "check the array's members to see which disk is missing"]],
  ["disk", ["storage", "replace the disk before it fails"]],
  ["volume", ["storage", "restore the disk or array that holds this volume"]],
  ["backup", ["status", "fix the cause, then run `cctl backup run NODE`"]],
  ["volume-backup", ["volumes", "fix the cause, then run `cctl volume backup NODE`"]],
  ["mount", ["storage", "restore the underlying disk, array or volume, then run `cctl reboot NODE`"]],
  ["overlay", ["network", "check the systemd-networkd log for why the link is down"]],
  [
    "virtual",
    [
      "network",
      "check that k0s is running on a controller and that the controllers can reach each other on the virtual IP's interface",
    ],
  ],
  ["add-on", ["status", "fix the add-on in the document and apply it again"]],
  ["bootstrap", ["operations", "run `cctl retry NODE` to resume the bootstrap"]],
]);

export function listNodeFaults(node: NodeAnswer, name: string): readonly FaultWithHint[] {
  const fault = (subject: string, problem: string, [tab, hint]: NextStep): FaultWithHint => ({
    subject: escapeControlChars(subject),
    what: styledLineWithCommands(problem, name),
    hint: styledLineWithCommands(hint, name),
    tab,
  });
  const unit = node.kubernetes?.service.replace(/\.service$/, "") ?? "UNIT";
  const failed = node.health.checks.filter(({ ok }) => !ok);
  const faults = failed.map(({ name: subject, message = "not ok" }) => {
    const [tab, step] = NEXT_STEP_BY_CHECK.get(subject.split(" ")[0] ?? "") ?? DEFAULT_STEP;
    const next = step.replace("UNIT", () => unit);
    const [problem = "", ...rest] = message.split("; ");
    if (rest.some((part) => /\bcctl /.test(part))) return fault(subject, problem, [tab, rest.join("; ")]);
    const array = node.storage.arrays.find((each) => subject === `array ${each.name}`);
    if (array !== undefined) {
      const hint = formatArrayRepairHint(array, name)?.replace(/cctl disk replace .* --new SERIAL/, "`$&`");
      return fault(
        subject,
        [withArrayLevelAndProgress(message, array), ...formatInactiveRaidMembers(array)].join("; "),
        [tab, hint ?? next],
      );
    }
    return fault(subject, message, message === "could not be read" ? DEFAULT_STEP : [tab, next]);
  });
  const [, pendingArgs, nextStep] = node.upgrade === undefined ? [] : formatKernelArgsLines(node.upgrade);
  if (pendingArgs !== undefined && nextStep !== undefined)
    faults.push(fault("kernel arguments pending", pendingArgs[1], ["status", nextStep[1]]));
  const { state } = node.config;
  if (isAwaitingDocument(node))
    return [...faults, fault("configuration", "the node has no document yet", ["status", NO_DOCUMENT_HINT])];
  // A change awaiting confirmation also makes the configuration pending. It is shown as an operation, so it is left out
  // here.
  const driftReasons = driftReasonsNotInHealthChecks(node).filter(
    (reason) => !reason.startsWith(`operation ${node.operation?.id} `),
  );
  if (driftReasons.length === 0) return faults;
  const hint = state === "drifted" ? DRIFTED_HINT : PENDING_HINT;
  return [...faults, fault(`configuration ${state}`, driftReasons.join("; "), ["configuration", hint])];
}

const NO_DOCUMENT_HINT = "apply one with `cctl apply NODE --file FILE`";
const DRIFTED_HINT = "undo the change on the node; `cctl reboot NODE` restores files under /etc, except systemd units";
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
