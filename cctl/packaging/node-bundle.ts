/**
 * Bundles cctl as JavaScript for Node.js with all its libraries, so that users have nothing else to install or compile.
 */
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { formatLicenseNotices, listBundledPackages } from "../../iso/build/npm-packages.ts";
import { BuildError, runBuildTool } from "../../iso/build/run.ts";
import { readBuildVersion } from "../../iso/compile.ts";
import own from "../../package.json" with { type: "json" };
import { CCTL_ENTRY_POINT, REPOSITORY_ROOT_DIR } from "./model.ts";

const OLDEST_NODE = own.engines.node.replace(">=", "");

/**
 * The launcher is a separate file, because an old Node.js would fail on the bundle's syntax before it could print the
 * version error. It also turns off Node's own warnings, because 26.10 calls the cipher of backups experimental.
 */
const LAUNCHER = `#!/usr/bin/env node
process.removeAllListeners("warning");
if (process.versions.node.localeCompare("${OLDEST_NODE}", "en", { numeric: true }) >= 0) import("./standalone.main.js");
else {
  console.error("cctl: requires Node ${OLDEST_NODE} or later, but found " + process.version + " (" + process.execPath + ")");
  console.error("  hint: install a newer Node, or use the standalone binary, which does not need Node");
  process.exitCode = 1;
}
`;

/**
 * Recreates the directory with the bundle, whose entry point is `cctl.js`. Returns the license texts of everything in
 * it.
 */
export function writeCctlJsBundle(directory: string, version: string): string {
  rmSync(directory, { recursive: true, force: true });
  const metafile = join(directory, "meta.json");
  const flags = ["--target=node", "--splitting", "--minify-syntax", `--outdir=${directory}`, `--metafile=${metafile}`];
  runBuildTool(
    [process.execPath, "build", ...flags, "--define", `CORIUM_VERSION=${JSON.stringify(version)}`, CCTL_ENTRY_POINT],
    {
      cwd: REPOSITORY_ROOT_DIR,
    },
  );
  const notices = formatLicenseNotices(listBundledPackages(metafile));
  rmSync(metafile);
  const other = readdirSync(directory).find((name) => !name.endsWith(".js"));
  if (other !== undefined) throw new BuildError(`the bundle imports ${other}, which is not JavaScript`);
  writeFileSync(join(directory, "cctl.js"), LAUNCHER, { mode: 0o755 });
  writeFileSync(join(directory, "LICENSES"), notices);
  return notices;
}

// This supports installing from git: `bin` in package.json points to this directory.
if (import.meta.main) writeCctlJsBundle(join(REPOSITORY_ROOT_DIR, "out/npm"), await readBuildVersion(false));
