/** Reads a document or a cluster file for a command, and reports what validation finds in it. */
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Finding, formatFinding, hasErrors } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readUserText } from "../store/user-text.ts";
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

/** Reads a file (`-` for standard input) and checks it. Warnings are printed, and errors are returned. */
export async function readCheckedFile<T>(
  context: Pick<CctlContext, "io" | "files" | "clock">,
  path: string,
  { checksExpiry, consequence, check }: FileCheck<T>,
): Promise<Result<{ readonly text: string; readonly value: T }, AppError>> {
  const read = path === "-" ? ok(await context.io.readStdin()) : await readUserText(context.files, path);
  if (!read.ok) return fail("document", `failed to read ${path}`, { cause: read.error });
  const file = path === "-" ? "standard input" : path;
  const nowMs = checksExpiry ? context.clock.nowMs() : NOW_MS_FOR_APPLIED_DOCUMENT;
  const { findings, value } = check(read.value, { file, nowMs });
  if (value === undefined || hasErrors(findings)) {
    return fail("document", `${file} is invalid; ${consequence}`, {
      details: findings.flatMap((finding) => formatFinding(finding).split("\n")),
    });
  }
  for (const warning of findings) context.io.err(`${formatFinding(warning)}\n`);
  return ok({ text: read.value, value });
}
