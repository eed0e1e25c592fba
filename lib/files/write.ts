/** Rendered files on the machine: the one comparison, and the one loop that writes them. */
import type { AppError } from "../core/app-error.ts";
import type { Host } from "../core/ports.ts";
import type { RenderedFile } from "../core/rendered.ts";
import { err, ok, type Result } from "../core/result.ts";
import type { StepState } from "../core/step.ts";

/** A file as it is to be. Without content it is to be absent; bytes are what an undo puts back. */
export type WantedFile =
  | (Omit<RenderedFile, "content"> & { readonly content: string | Uint8Array })
  | { readonly path: string; readonly content?: undefined };

/** Does the file hold this very content with this mode? */
async function isWritten({ files }: Host, file: RenderedFile): Promise<Result<boolean, AppError>> {
  const stat = await files.stat(file.path);
  if (!stat.ok) return stat;
  if (stat.value?.mode !== file.mode) return ok(false);
  const found = await files.readText(file.path);
  return found.ok ? ok(found.value === file.content) : found;
}

/** The files that the machine does not have as they are rendered. */
export async function findUnwritten(
  host: Host,
  files: readonly RenderedFile[],
): Promise<Result<readonly RenderedFile[], AppError>> {
  const unwritten: RenderedFile[] = [];
  for (const file of files) {
    const written = await isWritten(host, file);
    if (!written.ok) return written;
    if (!written.value) unwritten.push(file);
  }
  return ok(unwritten);
}

export async function checkFiles(host: Host, files: readonly RenderedFile[]): Promise<Result<StepState, AppError>> {
  const unwritten = await findUnwritten(host, files);
  return unwritten.ok ? ok(unwritten.value.length === 0 ? "done" : "todo") : unwritten;
}

/** Writes even a file that looks right: after a cut its kept copy may differ from it. */
export async function writeFiles({ files }: Host, wanted: readonly WantedFile[]): Promise<Result<void, AppError>> {
  for (const file of wanted) {
    const done = await (file.content === undefined
      ? files.remove(file.path)
      : files.write(file.path, file.content, file));
    if (!done.ok) return done;
  }
  return ok(undefined);
}

export async function writeUnwritten(host: Host, files: readonly RenderedFile[]): Promise<Result<void, AppError>> {
  const unwritten = await findUnwritten(host, files);
  return unwritten.ok ? writeFiles(host, unwritten.value) : unwritten;
}

/** Sets a value below /sys or /proc; the error is the kernel's words. Through tee: neither allows the rename of `files.write`. */
export async function writeKernelValue(host: Host, path: string, value: string): Promise<Result<void, string>> {
  const ran = await host.exec({ argv: ["tee", path], stdin: value });
  return ran.exitCode === 0 ? ok(undefined) : err(ran.stderr.trim() || "no answer");
}
