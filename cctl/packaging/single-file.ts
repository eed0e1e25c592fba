/** Builds cctl as one executable with Bun embedded. Any platform can cross-compile for any other. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BuildError, runCachedStage, computeCacheKey, runBuildTool } from "../../iso/build/run.ts";
import { compileBinary } from "../../iso/compile.ts";
import { JIT_THRESHOLD_MULTIPLIER } from "../../lib/core/jit.ts";
import { stripMachOSignature } from "./mach-o.ts";
import {
  type CctlPackageBuildOptions,
  CCTL_ENTRY_POINT,
  type CctlPlatform,
  CCTL_PLATFORMS,
  REPOSITORY_ROOT_DIR,
} from "./model.ts";

export function buildSingleFileBinary(platform: CctlPlatform, { version, out }: CctlPackageBuildOptions): string {
  const path = join(out, `cctl-${platform}`);
  compileBinary(CCTL_ENTRY_POINT, path, version, [
    `--compile-jit-policy=${JIT_THRESHOLD_MULTIPLIER}`,
    `--target=bun-${platform}`,
    `--compile-executable-path=${fetchBunRuntime(platform)}`,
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

/**
 * Downloads the Bun runtime through npm, which uses the site's registry and verifies the download. Bun itself would use
 * the public registry.
 */
function fetchBunRuntime(platform: CctlPlatform): string {
  if (platform === `${process.platform}-${process.arch}`) return process.execPath;
  const packageSpec = `${CCTL_PLATFORMS[platform].runtime}@${Bun.version}`;
  const directory = runCachedStage(
    join(REPOSITORY_ROOT_DIR, "out/cache"),
    `bun-${platform}`,
    computeCacheKey(packageSpec),
    (path) => {
      mkdirSync(path);
      const archive = runBuildTool(["npm", "pack", "--loglevel=error", packageSpec], { cwd: path }).trim();
      runBuildTool(["tar", "-xzf", archive, "package/bin/bun"], { cwd: path });
    },
  );
  return join(directory, "package/bin/bun");
}
