import { join } from "node:path";
import type { BunPlatform } from "../../iso/build/bun-runtime.ts";

export const REPOSITORY_ROOT_DIR = join(import.meta.dir, "../..");

/** The entry point of the standalone cctl, which leaves out the commands that run on a node. */
export const CCTL_ENTRY_POINT = join(REPOSITORY_ROOT_DIR, "cctl/standalone.main.ts");

export const CCTL_PACKAGE_DESCRIPTION = "The operator's client for Corium nodes";

export type CctlPlatform = BunPlatform;

/** The platforms that cctl is built for, each with its Debian architecture name. */
export const CCTL_PLATFORMS: Readonly<Record<CctlPlatform, { readonly debian?: string }>> = {
  "linux-x64": { debian: "amd64" },
  "linux-arm64": { debian: "arm64" },
  "darwin-x64": {},
  "darwin-arm64": {},
};

export const isCctlPlatform = (name: string): name is CctlPlatform => Object.hasOwn(CCTL_PLATFORMS, name);

export interface CctlPackageBuildOptions {
  readonly version: string;
  /** The output directory for the built packages. */
  readonly out: string;
  /** An empty temporary directory that is removed after the build. */
  readonly work: string;
}
