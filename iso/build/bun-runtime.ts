/** Provides the Bun runtime of any platform, for cross-compiling. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { computeCacheKey, runBuildTool, runCachedStage } from "./run.ts";

/** The npm package with the runtime of each platform. */
const RUNTIME_PACKAGES = {
  "linux-x64": "@oven/bun-linux-x64",
  "linux-arm64": "@oven/bun-linux-aarch64",
  "darwin-x64": "@oven/bun-darwin-x64",
  "darwin-arm64": "@oven/bun-darwin-aarch64",
} as const;

export type BunPlatform = keyof typeof RUNTIME_PACKAGES;

/** Returns the flags with which `bun build --compile` writes a program for the platform. */
export const listTargetFlags = (platform: BunPlatform): readonly string[] => [
  `--target=bun-${platform}`,
  `--compile-executable-path=${fetchBunRuntime(platform)}`,
];

/**
 * Downloads the Bun runtime through npm, which uses the site's registry and verifies the download. Bun itself would use
 * the public registry.
 */
function fetchBunRuntime(platform: BunPlatform): string {
  if (platform === `${process.platform}-${process.arch}`) return process.execPath;
  const packageSpec = `${RUNTIME_PACKAGES[platform]}@${Bun.version}`;
  const directory = runCachedStage(
    join(import.meta.dir, "../../out/cache"),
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
