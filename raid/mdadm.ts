import { type AppError, appError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import { parseMemberArrayUuid } from "./parse.ts";

/** Runs mdadm and discards its output. On failure, the error includes the last lines of stderr. */
export async function runMdadm(host: Host, argv: readonly string[]): Promise<Result<void, AppError>> {
  const result = await host.exec({ argv: ["mdadm", ...argv], timeoutMs: 120_000 });
  if (result.exitCode === 0) return ok(undefined);
  const details = result.stderr.split("\n").filter((line) => line.trim() !== "");
  return err(appError("mdadm", `mdadm ${argv.join(" ")} failed`, { details: details.slice(-3) }));
}

/** Returns the output of `mdadm --examine`. mdadm exits with 1 if there is no superblock; any other failure is an error. */
export async function examineMember(host: Host, path: string, ...options: string[]): Promise<Result<string, AppError>> {
  const { exitCode, stdout } = await host.exec({ argv: ["mdadm", "--examine", ...options, path] });
  if (exitCode === 0 || exitCode === 1) return ok(stdout);
  return fail("mdadm", `failed to read the RAID superblock of ${path}`, {
    hint: "check the disk and its cabling, then try again",
  });
}

/** Counts the devices that have a superblock of this array. */
export async function countArrayMembers(
  host: Host,
  uuid: string,
  paths: readonly string[],
): Promise<Result<number, AppError>> {
  let count = 0;
  for (const examined of await Promise.all(paths.map((path) => examineMember(host, path, "--export")))) {
    if (!examined.ok) return examined;
    if (parseMemberArrayUuid(examined.value) === uuid) count += 1;
  }
  return ok(count);
}
