import { join } from "node:path";

export const REPOSITORY = join(import.meta.dir, "../..");

/** The entry point of the standalone cctl, which leaves out the commands that run on a node. */
export const ENTRY = join(REPOSITORY, "cctl/standalone.main.ts");

export const SUMMARY = "The operator's client for Corium nodes";

export type Platform = "linux-x64" | "linux-arm64" | "darwin-x64" | "darwin-arm64";

/**
 * The platforms that cctl is built for, each with the npm package of its Bun runtime and its Debian architecture name.
 */
export const PLATFORMS: Readonly<Record<Platform, { readonly runtime: string; readonly debian?: string }>> = {
  "linux-x64": { runtime: "@oven/bun-linux-x64", debian: "amd64" },
  "linux-arm64": { runtime: "@oven/bun-linux-aarch64", debian: "arm64" },
  "darwin-x64": { runtime: "@oven/bun-darwin-x64" },
  "darwin-arm64": { runtime: "@oven/bun-darwin-aarch64" },
};

export const isPlatform = (name: string): name is Platform => Object.hasOwn(PLATFORMS, name);

export interface Build {
  readonly version: string;
  /** The output directory for the built packages. */
  readonly out: string;
  /** An empty temporary directory that is removed after the build. */
  readonly work: string;
}
