/** Builds cctl as one executable with Bun embedded. Any platform can cross-compile for any other. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { listTargetFlags } from "../../iso/build/bun-runtime.ts";
import { BuildError } from "../../iso/build/run.ts";
import { compileBinary } from "../../iso/compile.ts";
import { JIT_THRESHOLD_MULTIPLIER } from "../../lib/core/jit.ts";
import { stripMachOSignature } from "./mach-o.ts";
import { type CctlPackageBuildOptions, CCTL_ENTRY_POINT, type CctlPlatform } from "./model.ts";

export function buildSingleFileBinary(platform: CctlPlatform, { version, out }: CctlPackageBuildOptions): string {
  const path = join(out, `cctl-${platform}`);
  compileBinary(CCTL_ENTRY_POINT, path, version, [
    `--compile-jit-policy=${JIT_THRESHOLD_MULTIPLIER}`,
    ...listTargetFlags(platform),
  ]);
  if (platform === "darwin-x64") unsign(path);
  return path;
}

/**
 * Removes the signature from the Intel macOS binary. Bun re-signs the Apple silicon build, but leaves its own
 * signature, now invalid, on the Intel one. macOS may kill a program with an invalid signature, but runs an unsigned
 * one.
 */
function unsign(path: string): void {
  const unsigned = stripMachOSignature(readFileSync(path));
  if (unsigned === undefined)
    throw new BuildError(`failed to remove the signature of ${path}: not a Mach-O file that ends with its signature`);
  writeFileSync(path, unsigned);
}
