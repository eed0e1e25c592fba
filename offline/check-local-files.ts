/** Checks the files next to a valid document or cluster file: its chart files, and its secrets in `secrets/`. */
import { join } from "node:path";
import { listChartFiles } from "../config/kubernetes/chart-files.ts";
import { CLUSTER_FILE_KEYS } from "../config/cluster/detect.ts";
import type { Document } from "../config/document.ts";
import { addonValidationMessages } from "../config/messages/addons.ts";
import { getProblemSeverity, problem, type ValidationProblem } from "../config/messages/codes.ts";
import { documentSchema } from "../config/schema/root.ts";
import { checkSecretContent, isSecretContentField } from "../config/secrets/secret-content.ts";
import {
  listReferencedSecretFiles,
  MAX_SECRET_BYTES,
  secretFilePath,
  SECRETS_SUBDIRECTORY_NAME,
} from "../config/secrets/secret-files.ts";
import { findEncryption, findUnfilledSecret } from "../config/secrets/unfilled-secret.ts";
import { decodeYamlDocument } from "../config/yaml/yaml.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { Files } from "../lib/core/ports.ts";
import { decodeLossily, decodeUserText, NOT_UTF8 } from "../lib/core/text.ts";

type FileReader = Pick<Files, "read">;

/** A problem with a file, and the file's path as the document writes it. */
type FileProblem = readonly [written: string, problem: ValidationProblem];

/** `directory` is undefined for standard input, which has no `secrets/` and finds charts in the working directory. */
export async function checkLocalFiles(
  files: FileReader,
  source: string,
  documents: readonly Document[],
  directory: string | undefined,
): Promise<readonly Finding[]> {
  const problems = [
    ...(await checkCharts(files, documents, directory)),
    ...(directory === undefined ? [] : await checkSecrets(files, documents, directory)),
  ];
  if (problems.length === 0) return [];
  const decoded = decodeYamlDocument(source, [...CLUSTER_FILE_KEYS, ...Object.keys(documentSchema.shape)]);
  const references = [...decoded.places].filter(([path]) => /\.(?:chart|file|authFile)$/.test(path));
  return problems.map(([written, found]) => {
    const [path = "", place] = references.find(([, each]) => each.source === written) ?? [];
    // A file may be encrypted in a checkout that only validates, and a real password may look like a variable.
    const severity = getProblemSeverity(found, true);
    return { severity, path, ...found, ...decoded.positionOf(place?.value ?? 0) };
  });
}

async function checkCharts(
  files: FileReader,
  documents: readonly Document[],
  directory: string | undefined,
): Promise<readonly FileProblem[]> {
  // All controllers have the same add-ons.
  const charts = new Map(documents.flatMap(listChartFiles).map((chart) => [chart.field, chart]));
  if (charts.size === 0) return [];
  const { readChartFiles } = await import("./read-chart-files.ts");
  const read = await readChartFiles(files, [...charts.values()], directory);
  if (!read.ok) return [[read.error.chart.path, problem("value", read.error.reason, read.error.hint)]];
  return read.value.flatMap(({ path, text, warning }): readonly FileProblem[] => {
    const found = text === undefined ? addonValidationMessages.chartFileMissing(path) : warning;
    return found === undefined ? [] : [[path, found]];
  });
}

/** A secret that is not there is no problem, because it may come from `--secret` or be on the node. */
async function checkSecrets(
  files: FileReader,
  documents: readonly Document[],
  directory: string,
): Promise<readonly FileProblem[]> {
  const problems: FileProblem[] = [];
  const referenced = documents.flatMap((document) => listReferencedSecretFiles(document));
  for (const { name, field } of new Map(referenced.map((file) => [file.name, file])).values()) {
    const path = `${SECRETS_SUBDIRECTORY_NAME}/${name}`;
    const read = await files.read(join(directory, path), { maxBytes: MAX_SECRET_BYTES });
    if (!read.ok && read.error.code === "EFBIG" && isSecretContentField(field)) {
      const message = `${path} is larger than ${MAX_SECRET_BYTES / 1024} KiB`;
      problems.push([secretFilePath(name), problem("value", message, "keep only what is secret in that file")]);
    }
    if (!read.ok) continue;
    const text = decodeLossily(read.value);
    if (!decodeUserText(read.value).ok && findEncryption(text) === undefined) {
      problems.push([secretFilePath(name), problem("encoding", `${path}: ${NOT_UTF8.message}`, NOT_UTF8.hint)]);
      continue;
    }
    const content = isSecretContentField(field) ? checkSecretContent(field, path, text) : undefined;
    const unfilled = findUnfilledSecret(text);
    if (content?.ok === false)
      problems.push([secretFilePath(name), problem("value", content.error.message, content.error.hint)]);
    else if (unfilled !== undefined)
      problems.push([secretFilePath(name), problem("unfilled-secret", `${path} ${unfilled.reason}`, unfilled.hint)]);
  }
  return problems;
}
