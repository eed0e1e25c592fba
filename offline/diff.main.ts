/**
 * `corium diff` reports whether a node in service would accept a changed document. It runs offline and changes nothing.
 */
import type { FieldChange } from "../api/wire.ts";
import { diffDocuments, type DocumentDiff } from "../diff/classify.ts";
import { canonicalJson } from "../lib/core/canonical-json.ts";
import { parseProposedDocument } from "../diff/proposal.ts";
import { listTunnelChanges } from "../diff/tunnels.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../config/load.ts";
import type { CliCommandHandler } from "../lib/core/command.ts";
import { type Finding, formatFinding } from "../lib/core/finding.ts";
import { checkDocumentOffline } from "./check-document.ts";
import { loadAndCheckDocument, findingToJson } from "./offline.main.ts";
import { type OfflineCommandSpec, parseOfflineArguments, formatAsJsonOrYaml } from "./offline-arguments.ts";
import { sha256Of } from "../lib/core/sha256.ts";

const DIFF_SPEC: OfflineCommandSpec = {
  name: "diff",
  example: "running.yaml changed.yaml",
  operands: "BASELINE PROPOSAL",
  summary: "Show how a running node would handle a changed document. Exit status: 0 unchanged, 5 accepted, 1 refused.",
  options: [
    { name: "own-patch", help: "Allow k0s.patch to override settings that Corium keeps fixed" },
    { name: "tunnel", help: "Allow changes to tunnels that Kubernetes does not run over" },
  ],
  count: [2, 2],
};

const EXIT_CODES: Readonly<Record<DocumentDiff["result"], number>> = {
  unchanged: 0,
  reconcilable: 5,
  guarded: 5,
  refused: 1,
};

export const diffCommand: CliCommandHandler = async (argv, io) => {
  const args = parseOfflineArguments(argv, io, DIFF_SPEC);
  if (typeof args === "number") return args;
  const { positionals, output, flags } = args;
  const [baselineFile = "", proposalFile = ""] = positionals;
  // Both documents are parsed the way a node parses them: a problem that is already in the running document is no
  // reason to refuse.
  const before = await loadAndCheckDocument(baselineFile, io, (text, { file }) =>
    checkDocumentOffline(text, { file, nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }),
  );
  const after = await loadAndCheckDocument(proposalFile, io, (text, { file, nowMs }) => {
    const check = (content: typeof text, atMs: number) => checkDocumentOffline(content, { file, nowMs: atMs });
    if (before.document === undefined) return check(text, nowMs);
    return { omitted: 0, ...parseProposedDocument(check, text, { running: before.document, nowMs }) };
  });
  for (const finding of [...before.findings, ...after.findings]) io.err(`${formatFinding(finding)}\n`);
  const [baseline, proposal] = [before.document, after.document];
  if (baseline === undefined || proposal === undefined) {
    const errors = [...before.findings, ...after.findings].filter(({ severity }) => severity === "error");
    if (output !== "text") io.out(formatAsJsonOrYaml(invalidDocumentToJson(errors), output));
    return EXIT_CODES.refused;
  }
  // Offline there is no node key for fingerprinting secrets. The key is derived from both documents, which a reader of
  // the output does not have.
  const fingerprintKey = sha256Of(canonicalJson([baseline, proposal]));
  const tunnels = flags.has("tunnel") ? listTunnelChanges(baseline, proposal) : [];
  const diff = diffDocuments(baseline, proposal, {
    fingerprintKey,
    tunnels,
    acknowledgesPatch: flags.has("own-patch"),
  });
  io.out(output === "text" ? formatDocumentDiff(diff) : formatAsJsonOrYaml(documentDiffToJson(diff), output));
  return EXIT_CODES[diff.result];
};

/** A value is null if that document does not have the field. */
const fieldToJson = ({ path, class: fieldClass, old, new: next }: FieldChange): object => ({
  path,
  class: fieldClass,
  old: old ?? null,
  new: next ?? null,
});

export function documentDiffToJson({ result, reason, fields, removed, restarts }: DocumentDiff): object {
  return {
    result,
    ...(reason === undefined ? {} : { reason }),
    fields: fields.map(fieldToJson),
    removed,
    restarts,
  };
}

/** An invalid document is not compared. The result lists its problems instead, each with its file. */
function invalidDocumentToJson(errors: readonly Finding[]): object {
  const problems = errors.map((finding) => ({ file: finding.file, ...findingToJson(finding) }));
  return { result: "refused", reason: "invalid", fields: [], removed: [], restarts: [], problems };
}

const formatValue = (value: unknown): string => (value === undefined ? "(not set)" : JSON.stringify(value));

export function formatDocumentDiff({ result, reason, fields, removed, overrides, restarts }: DocumentDiff): string {
  const lines: string[] = [result];
  for (const { path, class: fieldClass, old, new: next, hint } of fields) {
    lines.push(`  ${fieldClass}: ${path}: ${formatValue(old)} -> ${formatValue(next)}`);
    if (hint !== undefined) lines.push(`    hint: ${hint}`);
  }
  for (const { name, path, hint } of removed) lines.push(`  removed: ${name} (${path})`, `    hint: ${hint}`);
  if (reason !== undefined) {
    lines.push(
      `  k0s.patch overrides settings that Corium keeps fixed on a running node: ${overrides.join(", ")}`,
      "    hint: if this is intended, pass --own-patch",
    );
  }
  for (const unit of restarts) lines.push(`  restarts: ${unit}`);
  return `${lines.join("\n")}\n`;
}
