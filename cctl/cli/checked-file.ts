/** Reads a document or a cluster file for a command, and reports what validation finds in it. */
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { decodeDocumentFile } from "../../config/sources/document-text.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Finding, formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { MAX_USER_TEXT_BYTES } from "../store/user-text.ts";
import type { CctlContext } from "./context.ts";

interface FileCheck<T> {
  /** If false, an expired certificate in the file is no error. */
  readonly checksExpiry: boolean;
  /** Ends the error message for an invalid file, such as "nothing was sent". */
  readonly consequence: string;
  readonly check: (
    text: string,
    options: { readonly file: string; readonly nowMs: number },
  ) => { readonly findings: readonly Finding[]; readonly value: T | undefined };
}

/** Matches a field whose value was hidden for display. The placeholder ends with the field's own name. */
const HIDDEN_VALUE = /\b(\w{1,40})"?: ?[^\s,]{0,2048}?<secret:([^>\s]{1,300}\.\1)>/;

/** Reads a file (`-` for standard input) and checks it. Warnings are printed, and errors are returned. */
export async function readCheckedFile<T>(
  context: Pick<CctlContext, "io" | "files" | "clock">,
  path: string,
  { checksExpiry, consequence, check }: FileCheck<T>,
): Promise<Result<{ readonly text: string; readonly value: T }, AppError>> {
  const read =
    path === "-" ? ok(await context.io.readStdin()) : await context.files.read(path, { maxBytes: MAX_USER_TEXT_BYTES });
  if (!read.ok) return fail("document", `failed to read ${path}`, { cause: read.error });
  const file = path === "-" ? "standard input" : path;
  const nowMs = checksExpiry ? context.clock.nowMs() : NOW_MS_FOR_APPLIED_DOCUMENT;
  const refuse = (problems: readonly Finding[]): Result<never, AppError> =>
    fail("document", `${file} is invalid; ${consequence}`, {
      details: problems.flatMap((finding) => formatFinding(finding).split("\n")),
    });
  const decoded = decodeDocumentFile(read.value, file);
  if (!decoded.ok) return refuse(decoded.error);
  const text = decoded.value;
  const hidden = text.split("\n").flatMap((line, at) => {
    const field = line.includes("<secret:") && !/^\s*#/.test(line) ? HIDDEN_VALUE.exec(line)?.[2] : undefined;
    return field === undefined ? [] : `${file}:${at + 1}: ${field}`;
  });
  if (hidden.length > 0)
    return fail("document", `${file} has placeholders for hidden values; ${consequence}`, {
      details: hidden,
      hint: "replace each <secret:…> with the real value",
    });
  const { findings, value } = check(text, { file, nowMs });
  if (value === undefined || hasErrors(findings)) return refuse(findings);
  for (const warning of findings) context.io.err(`${formatFinding(warning)}\n`);
  return ok({ text, value });
}
