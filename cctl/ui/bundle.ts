/**
 * A Bun macro that runs when cctl is bundled or loaded from source. Only the text that it returns ends up in the
 * program.
 */
import { execFileSync } from "node:child_process";
import { join } from "node:path";

/** Bundles a file in page/ with all its imports for the browser, and returns the result as text. */
export function bundleUiAsset(entry: string): string {
  const options = { cwd: join(import.meta.dirname, "page"), encoding: "utf8" } as const;
  return execFileSync(process.execPath, ["build", "--production", "--target=browser", entry], options);
}
