/** Packs the Node.js bundle as a tarball for `npm install -g`, with no dependencies and no install scripts. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { runBuildTool } from "../../iso/build/run.ts";
import own from "../../package.json" with { type: "json" };
import { type CctlPackageBuildOptions, CCTL_PACKAGE_DESCRIPTION } from "./model.ts";

export function buildNpmPackage(bundle: string, { version, out }: CctlPackageBuildOptions): string {
  // The package has the repository's name, so that it and an installation from git replace each other.
  const { name, license, type, engines } = own;
  const manifest = {
    name,
    version,
    private: true,
    description: CCTL_PACKAGE_DESCRIPTION,
    license,
    type,
    engines,
    bin: { cctl: "cctl.js" },
  };
  writeFileSync(join(bundle, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
  return join(
    out,
    runBuildTool(["npm", "pack", "--loglevel=error", "--pack-destination", out], { cwd: bundle }).trim(),
  );
}
