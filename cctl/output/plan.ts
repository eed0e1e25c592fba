/** Formats apply plans and configuration status as text. All values come from a node, so they must be escaped. */
import { describeKeptVolume } from "../../api/messages/kept-volumes.ts";
import type { ApplyAnswer, ConfigStatusAnswer, FieldChange, KubernetesNodeChange } from "../../api/wire.ts";
import { formatLabelOrTaintChange } from "../../k0s/labels/model.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { formatFirstBootPlan, isInstallMissing } from "./first-boot.ts";
import { type Colorizer, escapeControlChars, formatEscapedLines } from "./printable.ts";

/** Returns the warnings about secret files that have changed but that this apply does not pick up. */
export const findChangedSecretWarnings = ({ warnings }: ApplyAnswer): readonly Finding[] =>
  warnings.filter(({ code }) => code === "secret-changed");

/** Returns the warnings that matter even if the apply has nothing to change. */
export const findLastingWarnings = ({ warnings }: ApplyAnswer): readonly Finding[] =>
  warnings.filter(({ code }) => ["secret-changed", "secret-not-compared", "prune", "revoked-key"].includes(code));

const warningLines = (warnings: readonly Finding[]): readonly string[] =>
  warnings.flatMap((warning) => formatFinding(warning).split("\n")).map((line) => `  ${escapeControlChars(line)}`);

export const formatInheritedSettings = (inherited: readonly string[] = []): readonly string[] =>
  inherited.length === 0
    ? []
    : [
        "this cluster keeps these defaults of an earlier release until the file names a value:",
        ...inherited.map((line) => `  ${escapeControlChars(line)}`),
      ];

export function formatApplyPlan(answer: ApplyAnswer, label: string, paint: Colorizer): string {
  const inherited = formatInheritedSettings(answer.inherited).map((line) => `  ${line}`);
  if (answer.status === "unchanged" && answer.kubernetesNode === undefined)
    return [`${label}: unchanged, nothing to do`, ...warningLines(findLastingWarnings(answer)), ...inherited, ""].join(
      "\n",
    );
  const lines = [`plan for ${label}`];
  for (const field of answer.fields) lines.push(fieldLine(field, paint));
  for (const file of answer.files) {
    lines.push("", `  ${escapeControlChars(file.path)}`);
    lines.push(...diffLines(file.diff, paint));
  }
  lines.push("");
  const { firstBoot } = answer;
  const restarts = answer.restarted.map((unit) => escapeControlChars(unit)).join(", ");
  if (firstBoot === undefined)
    lines.push(restarts === "" ? "  restarts nothing" : paint(`  restarts ${restarts}`, "yellow"));
  for (const consequence of answer.consequences) lines.push(`  ${escapeControlChars(consequence)}`);
  if (firstBoot !== undefined) lines.push(...formatFirstBootPlan(firstBoot, paint).map((line) => `  ${line}`));
  const missing = answer.missingSecrets ?? [];
  if (missing.length > 0) lines.push(`  secrets not on the node yet: ${escapeControlChars(missing.join(", "))}`);
  lines.push(...warningLines(answer.warnings), ...inherited);
  return `${lines.join("\n")}\n`;
}

export const formatKubernetesNodeChanges = (changes: readonly KubernetesNodeChange[]): string =>
  escapeControlChars(changes.map(formatLabelOrTaintChange).join(", "));

/** Returns the changed fields that could lock the operator out, and therefore require `--confirm-within`. */
export const listLockoutRiskFields = ({ fields }: ApplyAnswer): readonly string[] =>
  fields.filter((field) => field.class === "guarded").map(({ path }) => escapeControlChars(path));

export function formatApplyResult(answer: ApplyAnswer): string {
  const restarted =
    answer.restarted.length === 0
      ? "nothing restarted"
      : `restarted ${escapeControlChars(answer.restarted.join(", "))}`;
  const { secrets = [] } = answer;
  const secretsLine = secrets.length === 0 ? "" : `secrets stored: ${escapeControlChars(secrets.join(", "))}\n`;
  if (isInstallMissing(answer.firstBoot))
    return `${secretsLine}accepted, but nothing will be installed until you apply a document with an install section\n`;
  if (answer.status === "applied") return `${secretsLine}accepted: the node will bootstrap with this document\n`;
  if (answer.status !== "unchanged")
    return `${secretsLine}applied: ${restarted}\n${formatEscapedLines((answer.keptVolumes ?? []).map(describeKeptVolume))}`;
  return secretsLine === "" ? "unchanged: nothing was written\n" : `${secretsLine}everything else is unchanged\n`;
}

function fieldLine({ path, class: kind, old, new: newValue }: FieldChange, paint: Colorizer): string {
  const shown = escapeControlChars(path);
  if (old === undefined)
    return paint(`  + ${shown}`, "green") + ` (${escapeControlChars(kind)})${formatScalar(newValue)}`;
  if (newValue === undefined)
    return paint(`  - ${shown}`, "red") + ` (${escapeControlChars(kind)})${formatScalar(old)}`;
  const values =
    formatScalar(old) + formatScalar(newValue) === "" ? "" : `${formatScalar(old)} →${formatScalar(newValue)}`;
  return paint(`  ~ ${shown}`, "yellow") + ` (${escapeControlChars(kind)})${values}`;
}

/** Formats only single-line scalars. Large values appear in the file diffs, and certificates are not worth reading. */
function formatScalar(fieldValue: unknown): string {
  if (
    fieldValue === undefined ||
    typeof fieldValue === "object" ||
    (typeof fieldValue === "string" && fieldValue.includes("\n"))
  )
    return "";
  return ` ${escapeControlChars(String(JSON.stringify(fieldValue)))}`;
}

const diffLines = (diff: string, paint: Colorizer): readonly string[] =>
  diff.split("\n").flatMap((line) => (line === "" ? [] : [`    ${diffLine(line, paint)}`]));

function diffLine(line: string, paint: Colorizer): string {
  const text = escapeControlChars(line);
  if (line.startsWith("+")) return paint(text, "green");
  if (line.startsWith("-")) return paint(text, "red");
  return line.startsWith("@@") ? paint(text, "dim") : text;
}

export function formatConfigStatus(answer: ConfigStatusAnswer, paint: Colorizer): string {
  const lines: string[] = [escapeControlChars(answer.state)];
  for (const { code, message, class: effect, diff = "" } of answer.reasons) {
    lines.push(
      `  ${escapeControlChars(code)}${effect === undefined ? "" : ` (${escapeControlChars(effect)})`}: ${escapeControlChars(message)}`,
    );
    lines.push(...diffLines(diff, paint));
  }
  return `${lines.join("\n")}\n`;
}
