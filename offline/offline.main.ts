/** The `validate`, `schema` and `explain` commands. They run anywhere and use the same code as the node. */
import { open } from "node:fs/promises";
import { dirname } from "node:path";
import type { CliCommandHandler, CommandIo } from "../lib/core/command.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { ParsedDocument } from "../config/load.ts";
import { isClusterFile } from "../config/cluster/detect.ts";
import type { ClusterFile } from "../config/cluster/model.ts";
import { MAX_REPORTED_FINDINGS } from "../config/findings/limit-findings.ts";
import { yamlErrorMessages } from "../config/messages/decode.ts";
import { formatFinding, escapeControlCharacters, hasErrors } from "../lib/core/finding.ts";
import { checkDocumentOffline } from "./check-document.ts";
import { checkLocalFiles } from "./check-local-files.ts";
import { createRealFiles } from "../lib/host/files.ts";
import { type OfflineCommandSpec, parseOfflineArguments, formatAsJsonOrYaml } from "./offline-arguments.ts";
import { decodeDocumentFile } from "../config/sources/document-text.ts";

const VALIDATE_SPEC: OfflineCommandSpec = {
  name: "validate",
  example: "node.yaml",
  operands: "FILE… | -",
  summary: "Validate documents and cluster files. Exit status: 0 all valid, 1 invalid or unreadable, 2 usage error.",
  hasFileFlag: true,
  count: [1, Number.POSITIVE_INFINITY],
};

export const validateCommand: CliCommandHandler = async (argv, io) => {
  const args = parseOfflineArguments(argv, io, VALIDATE_SPEC);
  if (typeof args === "number") return args;
  const { positionals, output } = args;
  const results = [];
  for (const file of positionals)
    results.push({
      file,
      ...(await loadAndCheckDocument(file, io, (...input) => checkWithLocalFiles(file, ...input))),
    });
  io.out(
    output === "text"
      ? results.map(formatValidationResult).join("")
      : formatAsJsonOrYaml(results.map(validationResultToJson), output),
  );
  return results.every(({ document, cluster }) => (document ?? cluster) !== undefined) ? 0 : 1;
};

async function checkWithLocalFiles(
  path: string,
  ...[text, options]: Parameters<typeof checkDocumentOffline>
): Promise<LoadedDocument> {
  const checked = await checkDocumentOrClusterFile(text, options);
  const { document, cluster, omitted } = checked;
  const documents = cluster?.machines.map(({ settings }) => settings) ?? (document === undefined ? [] : [document]);
  const local = await checkLocalFiles(createRealFiles(), text, documents, path === "-" ? undefined : dirname(path));
  const findings = [...checked.findings, ...local.map((finding) => ({ ...finding, file: options.file }))];
  return hasErrors(local) ? { findings, omitted } : { ...checked, findings };
}

async function checkDocumentOrClusterFile(...args: Parameters<typeof checkDocumentOffline>): Promise<LoadedDocument> {
  if (!isClusterFile(args[0])) return checkDocumentOffline(...args);
  return (await import("./check-cluster-file.ts")).checkClusterFileOffline(...args);
}

const SCHEMA_SPEC: OfflineCommandSpec = {
  name: "schema",
  example: "> corium.schema.json",
  operands: "",
  summary: "Print the JSON Schema of documents and cluster files, for use in editors.",
  count: [0, 0],
};

export const schemaCommand: CliCommandHandler = async (argv, io) => {
  const args = parseOfflineArguments(argv, io, SCHEMA_SPEC);
  if (typeof args === "number") return args;
  const { buildDocumentJsonSchema } = await import("../config/json-schema.ts");
  io.out(formatAsJsonOrYaml(buildDocumentJsonSchema(), args.output === "yaml" ? "yaml" : "json"));
  return 0;
};

const EXPLAIN_SPEC: OfflineCommandSpec = {
  name: "explain",
  example: "wireguard.peers.endpoint",
  operands: "FIELD",
  summary: "Describe a field of a document or cluster file, for example wireguard.peers.endpoint",
  count: [1, 1],
};

export const explainCommand: CliCommandHandler = async (argv, io) => {
  const args = parseOfflineArguments(argv, io, EXPLAIN_SPEC);
  if (typeof args === "number") return args;
  const [field = ""] = args.positionals;
  const [{ explainField }, { formatFieldExplanation }] = await Promise.all([
    import("../config/explain.ts"),
    import("./explain-text.ts"),
  ]);
  const found = explainField(field);
  if ("near" in found) {
    const program = io.program ?? "corium";
    io.err(`${program}: unknown document field ${JSON.stringify(field)}\n`);
    for (const name of found.near) io.err(`  did you mean ${name}?\n`);
    if (found.near.length === 0) io.err(`  run \`${program} schema\` to list all fields\n`);
    return 1;
  }
  io.out(args.output === "text" ? formatFieldExplanation(found, io.program) : formatAsJsonOrYaml(found, args.output));
  return 0;
};

const MAX_FILE_BYTES = 1024 * 1024;

interface LoadedDocument extends Pick<ParsedDocument, "findings" | "omitted" | "document"> {
  /** Present in place of `document` for a valid cluster file. */
  readonly cluster?: ClusterFile;
}

/** Reads a document from a file or from standard input (`-`) and runs all offline checks on it. */
export async function loadAndCheckDocument(
  file: string,
  io: CommandIo,
  check: (
    ...args: Parameters<typeof checkDocumentOffline>
  ) => LoadedDocument | Promise<LoadedDocument> = checkDocumentOffline,
): Promise<LoadedDocument> {
  const name = file === "-" ? "standard input" : file;
  let bytes: Uint8Array;
  try {
    bytes = file === "-" ? await io.readStdin() : await readFileCapped(file);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? String(error.code) : "unreadable";
    return {
      findings: [{ severity: "error", path: "", ...yamlErrorMessages.unreadable(code), file: name }],
      omitted: 0,
    };
  }
  const text = decodeDocumentFile(bytes, name);
  return text.ok ? check(text.value, { file: name, nowMs: Date.now() }) : { findings: text.error, omitted: 0 };
}

/**
 * Reads at most one byte more than the document size limit, so that a device file or a disk image does not fill the
 * memory.
 */
async function readFileCapped(file: string): Promise<Uint8Array> {
  const handle = await open(file, "r");
  try {
    const chunks: Uint8Array[] = [];
    for (let left = MAX_FILE_BYTES + 1; left > 0;) {
      const { buffer, bytesRead } = await handle.read(new Uint8Array(Math.min(left, 32 * 1024)));
      if (bytesRead === 0) break;
      chunks.push(buffer.subarray(0, bytesRead));
      left -= bytesRead;
    }
    return Buffer.concat(chunks);
  } finally {
    await handle.close();
  }
}

export interface FileValidationResult extends LoadedDocument {
  readonly file: string;
}

export function validationResultToJson({ file, findings, omitted, document, cluster }: FileValidationResult): unknown {
  const details = { problems: findings.map(findingToJson), ...(omitted === 0 ? {} : { omitted }) };
  if (cluster !== undefined) {
    const machines = cluster.machines.map(({ name, role }) => ({ name, role }));
    return { file, valid: true, cluster: cluster.name, machines, ...details };
  }
  if (document === undefined) return { file, valid: false, ...details };
  const { role } = document;
  return { file, valid: true, ...(role === undefined ? {} : { role }), cluster: document.cluster.name, ...details };
}

/** Converts a finding for JSON output. The file name is omitted, because it appears next to the list of findings. */
export const findingToJson = ({ severity, code, path, line, column, message, hint }: Finding): object => ({
  severity,
  code,
  path,
  line,
  column,
  message,
  hint,
});

export function formatValidationResult({ file, findings, omitted, document, cluster }: FileValidationResult): string {
  const lines = findings.map(formatFinding);
  const name = file === "-" ? "standard input" : escapeControlCharacters(file);
  const errors = findings.filter(({ severity }) => severity === "error").length;
  const count = omitted > 0 ? `more than ${MAX_REPORTED_FINDINGS}` : String(errors);
  const machines = `${cluster?.machines.length} ${cluster?.machines.length === 1 ? "machine" : "machines"}`;
  if (cluster !== undefined) lines.push(`${name}: valid: cluster ${cluster.name} with ${machines}`);
  else if (document === undefined) lines.push(`${name}: not valid: ${count} ${count === "1" ? "problem" : "problems"}`);
  else lines.push(`${name}: valid: ${document.role ?? "no role yet"} of cluster ${document.cluster.name}`);
  return `${lines.join("\n")}\n`;
}
