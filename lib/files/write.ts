/** Compares generated files with those on the machine, and writes them. */
import type { AppError } from "../core/app-error.ts";
import type { Host } from "../core/ports.ts";
import type { RenderedFile } from "../core/rendered.ts";
import { err, ok, type Result } from "../core/result.ts";
import type { StepState } from "../core/step.ts";

/**
 * The desired state of a file. Without content, the file must not exist. Byte content is used when a rollback restores
 * a file.
 */
export type DesiredFile =
  | (Omit<RenderedFile, "content"> & { readonly content: string | Uint8Array })
  | { readonly path: string; readonly content?: undefined };

/** Returns true if the file on the machine has exactly this content and mode. */
async function isUpToDate({ files }: Host, file: RenderedFile): Promise<Result<boolean, AppError>> {
  const stat = await files.stat(file.path);
  if (!stat.ok) return stat;
  if (stat.value?.mode !== file.mode) return ok(false);
  const found = await files.readText(file.path);
  return found.ok ? ok(found.value === file.content) : found;
}

/** Returns the generated files that are missing on the machine or differ in content or mode. */
export async function findOutdatedRenderedFiles(
  host: Host,
  files: readonly RenderedFile[],
): Promise<Result<readonly RenderedFile[], AppError>> {
  const outdated: RenderedFile[] = [];
  for (const file of files) {
    const written = await isUpToDate(host, file);
    if (!written.ok) return written;
    if (!written.value) outdated.push(file);
  }
  return ok(outdated);
}

export async function checkFilesUpToDate(
  host: Host,
  files: readonly RenderedFile[],
): Promise<Result<StepState, AppError>> {
  const outdated = await findOutdatedRenderedFiles(host, files);
  return outdated.ok ? ok(outdated.value.length === 0 ? "done" : "todo") : outdated;
}

/**
 * Writes or removes each file unconditionally. Even a file that looks correct is rewritten, because its persistent copy
 * may differ after a power loss.
 */
export async function writeFiles(
  { files }: Host,
  desiredFiles: readonly DesiredFile[],
): Promise<Result<void, AppError>> {
  for (const file of desiredFiles) {
    const done = await (file.content === undefined
      ? files.remove(file.path)
      : files.write(file.path, file.content, file));
    if (!done.ok) return done;
  }
  return ok(undefined);
}

export async function writeOutdatedFiles(host: Host, files: readonly RenderedFile[]): Promise<Result<void, AppError>> {
  const outdated = await findOutdatedRenderedFiles(host, files);
  return outdated.ok ? writeFiles(host, outdated.value) : outdated;
}

/**
 * Writes a value under /sys or /proc and returns the kernel's message on failure. It uses tee because those filesystems
 * do not allow the rename that `files.write` does.
 */
export async function writeKernelValue(host: Host, path: string, value: string): Promise<Result<void, string>> {
  const result = await host.exec({ argv: ["tee", path], stdin: value });
  return result.exitCode === 0 ? ok(undefined) : err(result.stderr.trim() || "no error message");
}
