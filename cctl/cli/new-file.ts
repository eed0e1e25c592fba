/** The place of a file that is fetched from a node, looked at before the node is asked for anything. */
import { dirname } from "node:path";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Context } from "./context.ts";

/** Writing would make the folder, and a mistyped one would hide the file. */
export async function needFolderOf({ files }: Context, file: string): Promise<Result<void, AppError>> {
  if (file.endsWith("/")) return fail("usage", `--file needs the name of a file, and ${file} is that of a folder`);
  const folder = dirname(file);
  if (folder === ".") return ok(undefined);
  const there = await files.stat(folder);
  if (!there.ok) return there;
  if (there.value?.kind === "directory") return ok(undefined);
  return fail("no-folder", `there is no folder ${folder}`, { hint: "make it first, or give another --file" });
}
