/** Reads a document file and validates it with the same code that a node uses, before cctl sends anything. */
import { dirname } from "node:path";
import type { Document } from "../../config/document.ts";
import { type SecretFileRef, listReferencedSecretFiles } from "../../config/secrets/secret-files.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { checkDocumentOffline } from "../../offline/check-document.ts";
import { readCheckedFile } from "./checked-file.ts";
import type { CctlContext } from "./context.ts";
import { listChartFiles } from "../../config/kubernetes/chart-files.ts";
import type { LocalChartFile } from "../../offline/read-chart-files.ts";
import { readLocalChartFiles } from "./chart-files.ts";
import { parseWithEarlierValues } from "../../diff/proposal.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";

export interface DocumentFile {
  readonly text: string;
  readonly document: Document;
  /** `node.name`, when the document has one. */
  readonly name?: string;
  /** `cluster.name`, if the document has a role. A file with only add-ons belongs to no cluster. */
  readonly cluster?: string;
  /** The files that the document references in the node's secrets directory. */
  readonly secretFiles: readonly SecretFileRef[];
  readonly chartFiles: readonly LocalChartFile[];
  /** The directory that contains the file. Absent for standard input. */
  readonly directory?: string;
}

/**
 * Reads and validates a document. Certificate expiry is checked only for a new node, because only a node in service
 * knows which expired certificates it already runs with. A successor is a blank machine that restores a backup or
 * replaces a node, and may keep values that only earlier releases allowed. A known machine counts as a successor if its
 * document joins a cluster.
 */
export async function readValidatedDocument(
  context: CctlContext,
  file: string,
  target: "new node" | "known machine" | "successor" | "node in service",
): Promise<Result<DocumentFile, AppError>> {
  const read = await readCheckedFile(context, file, {
    checksExpiry: target !== "node in service",
    consequence: "nothing was sent",
    check(text, options) {
      const check = (each: string, nowMs: number) => checkDocumentOffline(each, { ...options, nowMs });
      const isSuccessor =
        target === "successor" ||
        (target === "known machine" && check(text, NOW_MS_FOR_APPLIED_DOCUMENT).document?.join !== undefined);
      const { findings, document } = isSuccessor
        ? parseWithEarlierValues(check, text, options.nowMs)
        : check(text, options.nowMs);
      return { findings, value: document };
    },
  });
  if (!read.ok) return read;
  const document = read.value.value;
  const { name } = document.node;
  const chartFiles = await readLocalChartFiles(context, listChartFiles(document), dirname(file));
  if (!chartFiles.ok) return chartFiles;
  return ok({
    text: read.value.text,
    document,
    chartFiles: chartFiles.value,
    secretFiles: listReferencedSecretFiles(document),
    ...(file === "-" ? {} : { directory: dirname(file) }),
    ...(name === undefined ? {} : { name }),
    ...(document.role === undefined ? {} : { cluster: document.cluster.name }),
  });
}
