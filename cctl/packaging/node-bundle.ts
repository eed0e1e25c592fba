/** cctl as JavaScript for Node, with all its libraries in it: nothing to install beside it and nothing to compile. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BuildError, run } from "../../iso/build/run.ts";
import { versionOf } from "../../iso/compile.ts";
import own from "../../package.json" with { type: "json" };
import { ENTRY, REPOSITORY } from "./model.ts";

const OLDEST_NODE = own.engines.node.replace(">=", "");

/** Apart from the bundle, whose syntax an old Node would stumble over before it could say why. */
const LAUNCHER = `#!/usr/bin/env node
if (process.versions.node.localeCompare("${OLDEST_NODE}", "en", { numeric: true }) >= 0) import("./standalone.main.js");
else {
  console.error("cctl: needs Node ${OLDEST_NODE} or later, and this is " + process.version + " (" + process.execPath + ")");
  console.error("  hint: install a newer Node, or the cctl that is one file and needs none");
  process.exitCode = 1;
}
`;

/** Fills the folder anew; `cctl.js` in it is the program. Returns the licences of all that is in it. */
export function writeNodeBundle(folder: string, version: string): string {
  rmSync(folder, { recursive: true, force: true });
  const metafile = join(folder, "meta.json");
  const flags = ["--target=node", "--splitting", "--minify-syntax", `--outdir=${folder}`, `--metafile=${metafile}`];
  run([process.execPath, "build", ...flags, "--define", `CORIUM_VERSION=${JSON.stringify(version)}`, ENTRY], {
    cwd: REPOSITORY,
  });
  const { inputs } = JSON.parse(readFileSync(metafile, "utf8")) as { inputs: object };
  rmSync(metafile);
  const other = readdirSync(folder).find((name) => !name.endsWith(".js"));
  if (other !== undefined) throw new BuildError(`cctl imports ${other}, which is no JavaScript`);
  writeFileSync(join(folder, "cctl.js"), LAUNCHER, { mode: 0o755 });
  // The page of `cctl ui` is bundled apart, and is a text in this bundle.
  const notices = licencesOf([...Object.keys(inputs), "node_modules/preact"]);
  writeFileSync(join(folder, "LICENSES"), notices);
  return notices;
}

/** Corium's own, then that of each package that one of these files is of. */
function licencesOf(files: readonly string[]): string {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  return [".", ...[...folders].toSorted()]
    .map((folder) => {
      const read = (name: string): string => readFileSync(join(REPOSITORY, folder, name), "utf8").trim();
      const { name, version, license } = JSON.parse(read("package.json")) as Record<string, string>;
      const texts = readdirSync(join(REPOSITORY, folder)).filter((file) => /^(licen[cs]e|notice)/i.test(file));
      return [`== ${name} ${version} (${license})`, ...texts.toSorted().map(read)].join("\n\n");
    })
    .join("\n\n\n")
    .concat("\n");
}

// For an installation from git: `bin` of package.json points there.
if (import.meta.main) writeNodeBundle(join(REPOSITORY, "out/npm"), await versionOf(false));
