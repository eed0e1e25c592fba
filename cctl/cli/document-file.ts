/** Reads a document file and validates it with the same code that a node uses, before cctl sends anything. */
import { dirname } from "node:path";
import { ANY_TIME } from "../../config/load.ts";
import { type SecretFile, secretFilesOf } from "../../config/secret-files.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { checkDocument } from "../../supervisor/offline/check-document.ts";
import type { Context } from "./context.ts";

export interface DocumentFile {
  readonly text: string;
  /** `node.name`, when the document has one. */
  readonly name?: string;
  /** `cluster.name`, if the document has a role. A file with only add-ons belongs to no cluster. */
  readonly cluster?: string;
  /** The files that the document references in the node's secrets directory. */
  readonly secretFiles: readonly SecretFile[];
  /** The directory that contains the file. Absent for standard input. */
  readonly folder?: string;
}

/**
 * Reads and validates a document. Certificate expiry is checked only for a new node, because only a node in service
 * knows which expired certificates it already runs with.
 */
export async function readDocument(
  context: Context,
  file: string,
  target: "new node" | "node in service",
): Promise<Result<DocumentFile, AppError>> {
  const read = file === "-" ? ok(await context.io.readStdin()) : await context.files.readText(file);
  if (!read.ok) return fail("document", `${file} can't be read`, { cause: read.error });
  const displayName = file === "-" ? "standard input" : file;
  const nowMs = target === "new node" ? context.clock.nowMs() : ANY_TIME;
  const { findings, document } = checkDocument(read.value, { file: displayName, nowMs });
  if (document === undefined || hasErrors(findings)) {
    return fail("document", `${displayName} is not valid; nothing was sent`, {
      details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
    });
  }
  for (const warning of findings) context.io.err(`${formatFinding(warning)}\n`);
  const { name } = document.node;
  return ok({
    text: read.value,
    secretFiles: secretFilesOf(document),
    ...(file === "-" ? {} : { folder: dirname(file) }),
    ...(name === undefined ? {} : { name }),
    ...(document.role === undefined ? {} : { cluster: document.cluster.name }),
  });
}
