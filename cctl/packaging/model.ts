import { join } from "node:path";

export const REPOSITORY = join(import.meta.dir, "../..");

/** cctl without the commands of a node. */
export const ENTRY = join(REPOSITORY, "cctl/standalone.main.ts");

export const SUMMARY = "The operator's client for Corium nodes";

export type Platform = "linux-x64" | "linux-arm64" | "darwin-x64" | "darwin-arm64";

/** Each with the npm package that holds Bun for it, and Debian's name of the processor. */
export const PLATFORMS: Readonly<Record<Platform, { readonly runtime: string; readonly debian?: string }>> = {
  "linux-x64": { runtime: "@oven/bun-linux-x64", debian: "amd64" },
  "linux-arm64": { runtime: "@oven/bun-linux-aarch64", debian: "arm64" },
  "darwin-x64": { runtime: "@oven/bun-darwin-x64" },
  "darwin-arm64": { runtime: "@oven/bun-darwin-aarch64" },
};

export const isPlatform = (name: string): name is Platform => Object.hasOwn(PLATFORMS, name);

export interface Build {
  readonly version: string;
  /** The folder for what is made. */
  readonly out: string;
  /** An empty folder that is removed afterwards. */
  readonly work: string;
}
