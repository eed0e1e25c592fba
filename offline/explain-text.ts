/** Formats the output of `corium explain` within 80 columns, because it is read on serial consoles. */
import { stringify } from "yaml";
import type { FieldClass } from "../api/wire.ts";
import type { FieldDocumentation } from "../config/explain.ts";

const COLUMNS = 80;

/** Returns a field's type in the usual words. */
export const formatFieldType = ({ kind }: FieldDocumentation): string =>
  kind
    .replaceAll("whole number", "integer")
    .replaceAll("of text", "of strings")
    .replaceAll(/\btext\b/g, "string");

/** Describes, for each field class, what `cctl apply` does when such a field changes on a node in service. */
export const FIELD_CHANGE_EFFECT_DESCRIPTIONS: Readonly<Record<FieldClass, string>> = {
  safe: "changes are applied",
  host: "changes are applied and affect only this machine",
  guarded: "changes are applied, then rolled back unless confirmed in time",
  spent: "used only at first boot; later changes have no effect",
  immutable: "changes are refused; reset the node to change this field",
  "own-verb": "changes are refused; use the dedicated command instead",
};

/** The immutable fields that a reset of the node does not change. */
const WAYS_WITHOUT_RESET: readonly (readonly [pattern: RegExp, way: string])[] = [
  [/^install\./, "install the node again to change this field"],
  [/^zfs\b/, "this release has no ZFS"],
  [/^addons\b/, "run `cctl addon remove` first to change this field"],
  [
    /^(?:network\.(?:podCIDR|serviceCIDR|cni)|storage\.type|cluster\.kubeletDirectory)$/,
    "create a new cluster to change this field",
  ],
];

function describeChange(pattern: string, fieldClass: FieldClass): string {
  const [, way] = WAYS_WITHOUT_RESET.find(([fields]) => fieldClass === "immutable" && fields.test(pattern)) ?? [];
  return way === undefined ? FIELD_CHANGE_EFFECT_DESCRIPTIONS[fieldClass] : `changes are refused; ${way}`;
}

export function formatFieldExplanation(field: FieldDocumentation, program = "corium"): string {
  const rows: (readonly [string, string])[] = [
    ["type", `${formatFieldType(field)}${field.isRequired ? ", required" : ""}`],
  ];
  if (field.default !== undefined) rows.push(["default", JSON.stringify(field.default)]);
  if (field.rule !== undefined) rows.push(["rule", field.rule]);
  if (field.isSecret) rows.push(["secret", "never shown in errors, logs, status or rendered files"]);
  if (field.class !== undefined)
    rows.push(["in service", `${field.class}: ${describeChange(field.pattern, field.class)}`]);
  const lines = [field.pattern, ...wrap(field.description, 2), "", ...formatTable(rows)];
  lines.push("", ...formatExamples(field));
  if (field.fields.length > 0) lines.push("", ...formatChildFields(field, program));
  return `${lines.join("\n")}\n`;
}

function formatExamples({ pattern, examples: values }: FieldDocumentation): readonly string[] {
  const name = pattern.split(".").at(-1)?.replace("[]", "") ?? pattern;
  const texts = values.map((value) => stringify({ [name]: value }, { lineWidth: 0 }).trimEnd());
  return [texts.length > 1 ? "  examples" : "  example", ...texts.flatMap((text) => text.split("\n")).map(indent)];
}

const indent = (line: string): string => `    ${line}`;

function formatChildFields({ pattern, fields }: FieldDocumentation, program: string): readonly string[] {
  const isMarked = fields.some(({ isRequired }) => isRequired);
  const head = `  fields (for details, run ${program} explain ${pattern.replaceAll("[]", "")}.FIELD)${isMarked ? "; * marks required fields" : ""}`;
  const rows = fields.map(
    ({ name, isRequired, description }) => [isRequired ? `${name}*` : name, description] as const,
  );
  return [...wrap(head.trim(), 2), ...formatTable(rows, 4)];
}

/** Formats two columns, wrapping the second within its own width. */
function formatTable(rows: readonly (readonly [string, string])[], margin = 2): readonly string[] {
  const width = Math.max(...rows.map(([name]) => name.length)) + 2;
  return rows.flatMap(([name, text]) => {
    const [first = "", ...rest] = wrap(text, margin + width);
    return [`${" ".repeat(margin)}${name.padEnd(width)}${first.trimStart()}`.trimEnd(), ...rest];
  });
}

/** A word longer than the line is not split, because the reader may want to paste it. */
function wrap(text: string, margin: number): readonly string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    if (line !== "" && margin + line.length + 1 + word.length > COLUMNS) {
      lines.push(line);
      line = word;
    } else line = line === "" ? word : `${line} ${word}`;
  }
  return [...lines, line].map((part) => `${" ".repeat(margin)}${part}`);
}
