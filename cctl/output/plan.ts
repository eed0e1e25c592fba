/** Plans and their state as text. Everything in them came from a node. */
import type { ApplyAnswer, ConfigStatusAnswer, FieldChange } from "../../api/wire.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { type Paint, printable } from "./printable.ts";

/** Changed files that this apply does not take. */
export const secretsLeftOut = ({ warnings }: ApplyAnswer): readonly Finding[] =>
  warnings.filter(({ code }) => code === "secret-changed");

const warningLines = (warnings: readonly Finding[]): readonly string[] =>
  warnings.flatMap((warning) => formatFinding(warning).split("\n")).map((line) => `  ${printable(line)}`);

export function planText(answer: ApplyAnswer, label: string, paint: Paint): string {
  if (answer.status === "unchanged")
    return [`${label}: unchanged, nothing to do`, ...warningLines(secretsLeftOut(answer)), ""].join("\n");
  const lines = [`plan for ${label}`];
  for (const field of answer.fields) lines.push(fieldLine(field, paint));
  for (const file of answer.files) {
    lines.push("", `  ${printable(file.path)}`);
    lines.push(...diffLines(file.diff, paint));
  }
  lines.push("");
  const restarts = answer.restarted.map((unit) => printable(unit)).join(", ");
  lines.push(restarts === "" ? "  restarts nothing" : paint(`  restarts ${restarts}`, "yellow"));
  for (const consequence of answer.consequences) lines.push(`  ${printable(consequence)}`);
  const missing = answer.missingSecrets ?? [];
  if (missing.length > 0) lines.push(`  secrets not on the node yet: ${printable(missing.join(", "))}`);
  lines.push(...warningLines(answer.warnings));
  return `${lines.join("\n")}\n`;
}

/** What could lock its operator out, and is taken only with a time to confirm within. */
export const guardedPaths = ({ fields }: ApplyAnswer): readonly string[] =>
  fields.filter((field) => field.class === "guarded").map(({ path }) => printable(path));

export function appliedText(answer: ApplyAnswer): string {
  const restarted =
    answer.restarted.length === 0 ? "nothing restarted" : `restarted ${printable(answer.restarted.join(", "))}`;
  const { secrets = [] } = answer;
  const taken = secrets.length === 0 ? "" : `secrets taken: ${printable(secrets.join(", "))}\n`;
  if (answer.status === "applied") return `${taken}taken: the node bootstraps with this document\n`;
  if (answer.status !== "unchanged") return `${taken}applied: ${restarted}\n`;
  return taken === "" ? "unchanged: nothing was written\n" : `${taken}unchanged otherwise\n`;
}

function fieldLine({ path, class: kind, old, new: wanted }: FieldChange, paint: Paint): string {
  const shown = printable(path);
  if (old === undefined) return paint(`  + ${shown}`, "green") + ` (${printable(kind)})${value(wanted)}`;
  if (wanted === undefined) return paint(`  - ${shown}`, "red") + ` (${printable(kind)})${value(old)}`;
  const values = value(old) + value(wanted) === "" ? "" : `${value(old)} →${value(wanted)}`;
  return paint(`  ~ ${shown}`, "yellow") + ` (${printable(kind)})${values}`;
}

/** Large values are in the files' diffs, and certificates nobody reads; here a scalar says enough. */
function value(of: unknown): string {
  if (of === undefined || typeof of === "object" || (typeof of === "string" && of.includes("\n"))) return "";
  return ` ${printable(String(JSON.stringify(of)))}`;
}

const diffLines = (diff: string, paint: Paint): readonly string[] =>
  diff.split("\n").flatMap((line) => (line === "" ? [] : [`    ${diffLine(line, paint)}`]));

function diffLine(line: string, paint: Paint): string {
  const text = printable(line);
  if (line.startsWith("+")) return paint(text, "green");
  if (line.startsWith("-")) return paint(text, "red");
  return line.startsWith("@@") ? paint(text, "dim") : text;
}

export function configStatusText(answer: ConfigStatusAnswer, paint: Paint): string {
  const lines: string[] = [printable(answer.state)];
  for (const { code, message, class: effect, diff = "" } of answer.reasons) {
    lines.push(`  ${printable(code)}${effect === undefined ? "" : ` (${printable(effect)})`}: ${printable(message)}`);
    lines.push(...diffLines(diff, paint));
  }
  return `${lines.join("\n")}\n`;
}
