/** What is wrong with a node, each with its cure: the node's own where it names one, else where to look next. */
import type { NodeAnswer } from "../../../api/wire.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Operation } from "../../../state/model.ts";
import { printable } from "../../output/printable.ts";
import { cureOf, memberLines, withLevel } from "../../output/arrays.ts";
import { awaitsDocument, unsaidReasons } from "../../output/status.ts";
import type { Fault, Tab } from "../model.ts";
import { line, withCommands } from "./lines.ts";

type Step = readonly [tab: Tab, cure: string];

const ELSE: Step = ["events", "its events say when it began; `cctl logs NODE` says more"];

/** By the first word of a check's name. */
const NEXT = new Map<string, Step>([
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

export function faultsOf(node: NodeAnswer, name: string): readonly Fault[] {
  const fault = (subject: string, what: string, [tab, cure]: Step): Fault => ({
    subject: printable(subject),
    what: withCommands(what, name),
    cure: withCommands(cure, name),
    tab,
  });
  const unit = node.kubernetes?.service.replace(/\.service$/, "") ?? "UNIT";
  const failed = node.health.checks.filter(({ ok }) => !ok);
  const faults = failed.map(({ name: subject, message = "not ok" }) => {
    const [tab, step] = NEXT.get(subject.split(" ")[0] ?? "") ?? ELSE;
    const next = step.replace("UNIT", () => unit);
    const [what = "", ...rest] = message.split("; ");
    if (rest.some((part) => /\bcctl /.test(part))) return fault(subject, what, [tab, rest.join("; ")]);
    const array = node.storage.arrays.find((each) => subject === `array ${each.name}`);
    if (array !== undefined) {
      const cure = cureOf(array, name)?.replace(/cctl disk replace .* --new SERIAL/, "`$&`");
      return fault(subject, [withLevel(message, array), ...memberLines(array)].join("; "), [tab, cure ?? next]);
    }
    return fault(subject, message, message === "could not be read" ? ELSE : [tab, next]);
  });
  const { state } = node.config;
  if (awaitsDocument(node))
    return [...faults, fault("configuration", "it has no document yet", ["status", NO_DOCUMENT])];
  // A change that waits is pending too, and is said once.
  const unsaid = unsaidReasons(node).filter((reason) => !reason.startsWith(`operation ${node.operation?.id} `));
  if (unsaid.length === 0) return faults;
  const cure = state === "drifted" ? DRIFTED : PENDING;
  return [...faults, fault(`configuration ${state}`, unsaid.join("; "), ["configuration", cure])];
}

const NO_DOCUMENT = "`cctl apply NODE --file FILE` gives it one";
const DRIFTED = "undo it on the node; a file below /etc that is no unit comes back with `cctl reboot NODE`";
const PENDING = "apply the document that is meant; what no apply takes is marked as such";

export const errorFault = (subject: string, { message, details = [], hint }: AppError): Fault => ({
  subject,
  what: line([message, ...details].join("; ").replace(/\s+/g, " ")),
  cure: line((hint ?? "look at its console").replace(/\n\s*/g, " ")),
});

/** Without it a change that was taken back would leave nothing to see but a node that is well. */
export const endedFault = ({ id, kind, phase, failureReason = "no reason given" }: Operation, name: string): Fault => ({
  subject: printable(`${kind} ${phase}`),
  what: line(failureReason.split("\n", 1)[0]),
  cure: withCommands(`\`cctl operations NODE ${id}\` says how far it came`, name),
  tab: "operations",
});
