import { type AppError, appError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { err, ok, type Result } from "../lib/core/result.ts";

/** Runs mdadm and discards its output. On failure, the error includes the last lines of stderr. */
export async function runMdadm(host: Host, argv: readonly string[]): Promise<Result<void, AppError>> {
  const result = await host.exec({ argv: ["mdadm", ...argv], timeoutMs: 120_000 });
  if (result.exitCode === 0) return ok(undefined);
  const details = result.stderr.split("\n").filter((line) => line.trim() !== "");
  return err(appError("mdadm", `mdadm ${argv.join(" ")} failed`, { details: details.slice(-3) }));
}
