/** Checks the destination path of a download before cctl contacts the node. */
import { dirname } from "node:path";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "./context.ts";

/**
 * Fails unless the file's parent directory exists. Writing would create the directory, so a typo in it would put the
 * file somewhere unexpected.
 */
export async function requireParentDirectory(
  { files }: CctlContext,
  file: string,
  flag = "--file",
): Promise<Result<void, AppError>> {
  if (file.endsWith("/")) return fail("usage", `${flag} must be a file path, but ${file} is a directory path`);
  const directory = dirname(file);
  if (directory === ".") return ok(undefined);
  const stats = await files.stat(directory);
  if (!stats.ok) return stats;
  if (stats.value?.kind === "directory") return ok(undefined);
  return fail("no-folder", `directory ${directory} does not exist`, {
    hint: `create the directory first, or pass a different ${flag}`,
  });
}
