/**
 * `bun test/reference.ts [--check]` generates docs/reference from the schema, the catalog of findings and the route
 * table.
 */
import { join } from "node:path";
import { stringify } from "yaml";
import { API_PORT } from "../api/wire.ts";
import { CLAIM_ATTEMPTS_BEFORE_THROTTLING, THROTTLED_CLAIM_INTERVAL_MS } from "../supervisor/server/enrollment.ts";
import { DEFAULT_LISTENER_LIMITS } from "../supervisor/server/listener.ts";
import { MAX_DOCUMENT_BODY_BYTES, MAX_SMALL_BODY_BYTES } from "../supervisor/server/route.ts";
import { ALL_ROUTES } from "../supervisor/server/routes/all.ts";
import { explainAllFields, type FieldDocumentation } from "../config/explain.ts";
import { FINDING_CODES } from "../config/messages/codes.ts";
import { PLANNING_FINDING_CODES } from "../provision/machine/finding-codes.ts";
import { UNSUPPORTED_STORAGE_SECTIONS } from "../provision/storage/plan.ts";
import { FIELD_CLASS_DESCRIPTIONS, formatFieldType } from "../supervisor/offline/explain-text.ts";
import { buildExampleTableRows } from "./support/examples.ts";
import { sampleProblems } from "./support/message-samples.ts";

const referenceDirectory = join(import.meta.dir, "../docs/reference");
const GENERATED_NOTICE = "Made by `bun test/reference.ts`; don't edit.";

export function renderReferencePages(): Readonly<Record<string, string>> {
  return {
    "document.md": documentPage(),
    "findings.md": findingsPage(),
    "api.md": apiPage(),
    "../examples/README.md": examplesPage(),
  };
}

function documentPage(): string {
  const all = explainAllFields();
  const roots = all.filter(({ pattern }) => !pattern.includes(".") && !pattern.includes("[]"));
  const sections = roots.map((root) => {
    const below = all.filter(
      ({ pattern }) => pattern.startsWith(`${root.pattern}.`) || pattern.startsWith(`${root.pattern}[]`),
    );
    const parts = [
      `## ${root.pattern}`,
      describeField(root),
      exampleOf(root),
      ...(below.length === 0 ? [] : [table(root, below)]),
    ];
    return parts.join("\n\n");
  });
  const classes = Object.entries(FIELD_CLASS_DESCRIPTIONS).map(([name, meaning]) => [`\`${name}\``, meaning]);
  return `# The document

Every field, with an example of each block. \`corium explain FIELD\` says the same on a terminal, and \`corium schema\`
prints it for editors. [Whole documents](../examples/README.md) show how the fields go together. ${GENERATED_NOTICE}

Blocks: ${roots.map(({ pattern }) => `[${pattern}](#${pattern.toLowerCase()})`).join(", ")}.

_In service_ is what \`cctl apply\` does with a change on a node that runs:

${markdownTable(["class", "a change"], classes)}

${sections.join("\n\n")}
`;
}

const describeField = (field: FieldDocumentation): string =>
  [
    `${field.description} _${formatFieldType(field)}_${field.isRequired ? ", required" : ""}.`,
    ...(field.rule === undefined ? [] : [`Rule: ${field.rule}.`]),
    `In service: ${field.class ?? "see its fields"}. Since ${field.since}.`,
  ].join(" ");

const exampleOf = (root: FieldDocumentation): string =>
  `\`\`\`yaml\n${stringify({ [root.pattern]: root.examples[0] }, { lineWidth: 0 })}\`\`\``;

function table(root: FieldDocumentation, rows: readonly FieldDocumentation[]): string {
  const cells = rows.map((row) => [
    `\`${row.pattern.slice(root.pattern.length).replace(/^(?:\[\])?\./, "")}\``,
    formatFieldType(row),
    row.isRequired ? "required" : row.default === undefined ? "" : `\`${JSON.stringify(row.default)}\``,
    `${row.rule ?? ""}${row.isSecret ? " (a secret)" : ""}`.trim(),
    row.class ?? "",
    row.since,
    row.description,
  ]);
  return markdownTable(["field", "type", "default", "rule", "in service", "since", "what it is"], cells);
}

function findingsPage(): string {
  const codes = Object.entries(FINDING_CODES).map(([code, { severity, meaning }]) => [
    `[\`${code}\`](#${code})`,
    severity,
    meaning,
  ]);
  const sections = Object.entries(FINDING_CODES).map(([code, { severity, meaning }]) => {
    const messages = sampleProblems
      .filter((problem) => problem.code === code)
      .map(({ message, hint }) => [message, hint ?? ""] as const);
    const title = `### ${code}\n\nAs ${severity === "error" ? "an error" : "a warning"}: ${meaning}.`;
    return `${title}\n\n${markdownTable(["message", "cure"], messages)}`;
  });
  return `# Findings

What \`corium validate\`, the API and the node say about a document. A code keeps its meaning for ever. ${GENERATED_NOTICE}

    node.yaml:3:3: error: cluster.nmae: unknown key "nmae"
      hint: did you mean "name"?

File, line and column (both from 1; columns as editors count them), severity, the field, what is wrong; then the cure.
With \`--output json\` these are \`severity code path line column message hint\`. An error refuses the document as a
whole; a warning doesn't. Secrets are in none of them.

${markdownTable(["code", "severity", "meaning"], codes)}

## Messages

With values as they might stand there.

${sections.join("\n\n")}

## On a node

What a node adds when it plans an installation or its first boot: the document is valid, the machine is the question.

${markdownTable(
  ["code", "meaning", "cure"],
  Object.entries(PLANNING_FINDING_CODES).map(([code, { meaning, cure }]) => [`\`${code}\``, meaning, cure]),
)}
`;
}

function examplesPage(): string {
  return `# Examples

Whole documents, each of a situation that somebody stands in. The comments say why a line is there and which trap it
avoids. Names, addresses, serial numbers, keys and certificates in them are made up: put your own in their place, then

    corium validate FILE      whether it is valid, with the line and the cure
    corium render FILE        every file that it makes of a node

Fields one by one: [reference](../reference/document.md). ${GENERATED_NOTICE}

${markdownTable(["document", "situation", "role", "blocks", "lines"], buildExampleTableRows())}

An image refuses what it does not carry out with the code \`not-in-release\` ([findings](../reference/findings.md)), before
anything is changed. For this release that is: ${UNSUPPORTED_STORAGE_SECTIONS.map((kind) => `\`${kind}\``).join(", ")}.
`;
}

function apiPage(): string {
  const rows = ALL_ROUTES.map((route) => [
    `${route.method} \`${route.path.replaceAll(/:(\w+)/g, "{$1}")}\``,
    route.role,
    route.summary,
    (route.query ?? []).map(({ name, description }) => `\`${name}\`: ${description}`).join("; "),
  ]);
  const bounds = [
    ["request head", `${DEFAULT_LISTENER_LIMITS.headMs / 1000} s, ${DEFAULT_LISTENER_LIMITS.headBytes / 1024} KiB`],
    [
      "request body",
      `${DEFAULT_LISTENER_LIMITS.bodyMs / 1000} s; ${MAX_SMALL_BODY_BYTES / 1024} KiB, documents ${MAX_DOCUMENT_BODY_BYTES / 1024} KiB`,
    ],
    ["idle connection", `${DEFAULT_LISTENER_LIMITS.idleMs / 1000} s`],
    ["reader that takes nothing", `${DEFAULT_LISTENER_LIMITS.slowReaderMs / 1000} s`],
    [
      "connections",
      `${DEFAULT_LISTENER_LIMITS.connections}, of which ${DEFAULT_LISTENER_LIMITS.keptForAuthenticated} are kept for operators`,
    ],
    ["requests at once of one client", `${DEFAULT_LISTENER_LIMITS.inFlightPerClient}; health always answers`],
    [
      "wrong claim codes",
      `${CLAIM_ATTEMPTS_BEFORE_THROTTLING}, then one try in ${THROTTLED_CLAIM_INTERVAL_MS / 1000} s for everybody together`,
    ],
  ];
  return `# The API

HTTPS with TLS 1.3 on port ${API_PORT}, and the same routes on the root-only socket \`/run/corium/api.sock\`. A role includes
the ones before it: readonly, operator, admin. A \`sender\` is [another node](../guides/backup.md#another-node), and has its own routes alone.
\`GET /v1/openapi.json\` says the same for programs, with the types of all answers: [using the API](../guides/use-the-api.md).
${GENERATED_NOTICE}

An unclaimed node answers \`POST /v1/enroll\` (code, operator CA, perhaps a document) and 409 "claim first" to all else.
Controllers tell each other of a restore by \`POST /v1/restore/greeting\`, sealed with the key of their cluster's CA instead of a certificate.
A refusal is \`{error, reason?, problems?, refused?, operation?}\`, with 400 (wrong), 401 (certificate), 403 (role), 404, 405,
408, 409 (not now, or never on this node), 412 (another document was applied in the meantime), 413, 414, 415, 429, 431 or 503 (state, systemd).

${markdownTable(["route", "role", "what it does", "query"], rows)}

## Bounds

${markdownTable(["of", "is"], bounds)}
`;
}

function markdownTable(head: readonly string[], body: readonly (readonly string[])[]): string {
  const rows = body.map((cells) => cells.map((cell) => cell.replaceAll("|", "\\|").replaceAll("<", "&lt;")));
  const widths = head.map((_, column) =>
    Math.max(3, ...[head, ...rows].map((row) => Bun.stringWidth(row[column] ?? ""))),
  );
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell + " ".repeat((widths[column] ?? 0) - Bun.stringWidth(cell))).join(" | ")} |`;
  return [line(head), line(widths.map((width) => "-".repeat(width))), ...rows.map(line)].join("\n");
}

export async function findOutdatedReferencePages(): Promise<readonly string[]> {
  const outdated: string[] = [];
  for (const [name, text] of Object.entries(renderReferencePages())) {
    const file = Bun.file(join(referenceDirectory, name));
    if (!(await file.exists()) || (await file.text()) !== text) outdated.push(name);
  }
  return outdated;
}

if (import.meta.main) {
  if (process.argv[2] === "--check") {
    const outdated = await findOutdatedReferencePages();
    for (const name of outdated)
      process.stderr.write(`docs/reference/${name} is out of date: run bun test/reference.ts\n`);
    process.exitCode = outdated.length > 0 ? 1 : 0;
  } else {
    for (const [name, text] of Object.entries(renderReferencePages()))
      await Bun.write(join(referenceDirectory, name), text);
  }
}
