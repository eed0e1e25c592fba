/** Lists a node's faults, each with a hint: the node's own advice if it gives any, otherwise where to look next. */
import type { NodeAnswer } from "../../../api/wire.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Operation } from "../../../state/model.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { formatArrayRepairHint, formatInactiveMembers, withArrayLevelAndProgress } from "../../output/arrays.ts";
import { isAwaitingDocument, driftReasonsNotInHealthChecks } from "../../output/status.ts";
import type { FaultWithHint, NodeTabName } from "../model.ts";
import { styledLine, styledLineWithCommands } from "./lines.ts";

type NextStep = readonly [tab: NodeTabName, cure: string];

const DEFAULT_STEP: NextStep = ["events", "its events say when it began; `cctl logs NODE` says more"];

/** The next step for a failed health check, keyed by the first word of the check's name. */
const NEXT_STEP_BY_CHECK = new Map<string, NextStep>([
  ["k0s", ["logs", "its log says why it ended; then `cctl restart NODE UNIT`"]],
  ["node", ["logs", "the log of k0s says what the kubelet waits for"]],
  ["array", ["storage", "its members say which disk it lacks"]],
  ["disk", ["storage", "replace the disk before it fails"]],
  ["volume", ["storage", "bring back the disk or array that it lies on"]],
  ["mount", ["storage", "bring back the disk, array or volume below it, then `cctl reboot NODE`"]],
  ["overlay", ["network", "the log of systemd-networkd says why the link is not up"]],
  ["virtual", ["network", "k0s must run on a controller, and the controllers must reach each other on that link"]],
  ["add-on", ["status", "correct the add-on in the document, and apply it"]],
  ["bootstrap", ["operations", "`cctl retry NODE` goes on"]],
]);

export function listNodeFaults(node: NodeAnswer, name: string): readonly FaultWithHint[] {
  const fault = (subject: string, problem: string, [tab, hint]: NextStep): FaultWithHint => ({
    subject: escapeControlChars(subject),
    what: styledLineWithCommands(problem, name),
    cure: styledLineWithCommands(hint, name),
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
      return fault(subject, [withArrayLevelAndProgress(message, array), ...formatInactiveMembers(array)].join("; "), [
        tab,
        hint ?? next,
      ]);
    }
    return fault(subject, message, message === "could not be read" ? DEFAULT_STEP : [tab, next]);
  });
  const { state } = node.config;
  if (isAwaitingDocument(node))
    return [...faults, fault("configuration", "it has no document yet", ["status", NO_DOCUMENT_HINT])];
  // A change awaiting confirmation also makes the configuration pending. It is shown as an operation, so it is left out
  // here.
  const driftReasons = driftReasonsNotInHealthChecks(node).filter(
    (reason) => !reason.startsWith(`operation ${node.operation?.id} `),
  );
  if (driftReasons.length === 0) return faults;
  const hint = state === "drifted" ? DRIFTED_HINT : PENDING_HINT;
  return [...faults, fault(`configuration ${state}`, driftReasons.join("; "), ["configuration", hint])];
}

const NO_DOCUMENT_HINT = "`cctl apply NODE --file FILE` gives it one";
const DRIFTED_HINT = "undo it on the node; a file below /etc that is no unit comes back with `cctl reboot NODE`";
const PENDING_HINT = "apply the document that is meant; what no apply takes is marked as such";

export const faultFromError = (subject: string, { message, details = [], hint }: AppError): FaultWithHint => ({
  subject,
  what: styledLine([message, ...details].join("; ").replace(/\s+/g, " ")),
  cure: styledLine((hint ?? "look at its console").replace(/\n\s*/g, " ")),
});

/**
 * Reports a failed or rolled-back operation as a fault. Otherwise a rollback would leave only a healthy-looking node.
 */
export const faultFromFailedOperation = (
  { id, kind, phase, failureReason = "no reason given" }: Operation,
  name: string,
): FaultWithHint => ({
  subject: escapeControlChars(`${kind} ${phase}`),
  what: styledLine(failureReason.split("\n", 1)[0]),
  cure: styledLineWithCommands(`\`cctl operations NODE ${id}\` says how far it came`, name),
  tab: "operations",
});
