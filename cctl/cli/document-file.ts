/** Reads a document file and validates it with the same code that a node uses, before cctl sends anything. */
import { dirname } from "node:path";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { type SecretFileRef, listReferencedSecretFiles } from "../../config/secret-files.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { checkDocumentOffline } from "../../supervisor/offline/check-document.ts";
import type { CctlContext } from "./context.ts";
import { readUserText } from "../store/user-text.ts";

export interface DocumentFile {
  readonly text: string;
  /** `node.name`, when the document has one. */
  readonly name?: string;
  /** `cluster.name`, if the document has a role. A file with only add-ons belongs to no cluster. */
  readonly cluster?: string;
  /** The files that the document references in the node's secrets directory. */
  readonly secretFiles: readonly SecretFileRef[];
  /** The directory that contains the file. Absent for standard input. */
  readonly directory?: string;
}

/**
 * Reads and validates a document. Certificate expiry is checked only for a new node, because only a node in service
 * knows which expired certificates it already runs with.
 */
export async function readValidatedDocument(
  context: CctlContext,
  file: string,
  target: "new node" | "node in service",
): Promise<Result<DocumentFile, AppError>> {
  const read = file === "-" ? ok(await context.io.readStdin()) : await readUserText(context.files, file);
  if (!read.ok) return fail("document", `failed to read ${file}`, { cause: read.error });
  const displayName = file === "-" ? "standard input" : file;
  const nowMs = target === "new node" ? context.clock.nowMs() : NOW_MS_FOR_APPLIED_DOCUMENT;
  const { findings, document } = checkDocumentOffline(read.value, { file: displayName, nowMs });
  if (document === undefined || hasErrors(findings)) {
    return fail("document", `${displayName} is invalid; nothing was sent`, {
      details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
    });
  }
  for (const warning of findings) context.io.err(`${formatFinding(warning)}\n`);
  const { name } = document.node;
  return ok({
    text: read.value,
    secretFiles: listReferencedSecretFiles(document),
    ...(file === "-" ? {} : { directory: dirname(file) }),
    ...(name === undefined ? {} : { name }),
    ...(document.role === undefined ? {} : { cluster: document.cluster.name }),
  });
}
