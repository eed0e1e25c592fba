/** A macro: it runs while cctl is bundled, or loaded from source, and only the text that it gives is in the program. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";

/** A file of page/ with all that it imports, for a browser. */
export function bundled(entry: string): string {
  const options = { cwd: join(import.meta.dirname, "page"), encoding: "utf8" } as const;
  return execFileSync(process.execPath, ["build", "--production", "--target=browser", entry], options);
}
