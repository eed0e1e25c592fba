/** Implements `./dev k0s`. docs/development/updates.md describes the routine. */
import { join } from "node:path";
import { parseArgs } from "node:util";
import { listedK0sVersions } from "../../../k0s/lock.ts";
import { BuildError, runBuildTool } from "../run.ts";
import { addK0sVersion } from "./add.ts";
import { reportK0sUpdates } from "./outdated.ts";

const K0S_REPOSITORY = "https://github.com/k0sproject/k0s";

const USAGE = `usage: ./dev k0s add VERSION [--default] [--source URL]
       ./dev k0s outdated [--source URL]

  add           Download a release for every architecture into out/k0s, and verify it against its sha256sums.txt.
                Write k0s/k0s.lock.json and k0s/image-lists/VERSION.txt, and the config schema if the version is the default
  outdated      List newer releases. Exit with 1 if a locked minor version has a newer patch release

  --default     make this version the default; a newer patch release of the default needs no flag
  --source URL  use this mirror of ${K0S_REPOSITORY}
`;

function parseOrThrow(args: readonly string[]) {
  const flag = { type: "boolean", default: false } as const;
  const options = { help: flag, default: flag, source: { type: "string", default: K0S_REPOSITORY } } as const;
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true });
  } catch (error) {
    throw new BuildError(`${(error as Error).message}\n\n${USAGE}`);
  }
}

function listTags(source: string): readonly string[] {
  const env = { GIT_TERMINAL_PROMPT: "0" };
  const refs = runBuildTool(["git", "ls-remote", "--tags", "--refs", "--", source], { env });
  return refs.split("\n").map((line) => line.replace(/^.*\trefs\/tags\//, ""));
}

const print = (lines: readonly string[]): void => void process.stdout.write(`${lines.join("\n")}\n`);

try {
  const { values, positionals } = parseOrThrow(process.argv.slice(2));
  const [command, version = ""] = positionals;
  const source = values.source.replace(/\/+$/, "");
  if (values.help) process.stdout.write(USAGE);
  else if (command === "add" && positionals.length === 2) {
    const repository = join(import.meta.dir, "../../..");
    print(addK0sVersion({ version, makesDefault: values.default, source, repository }));
  } else if (command === "outdated" && positionals.length === 1) {
    const { lines, hasPatchRelease } = reportK0sUpdates(listedK0sVersions, listTags(source));
    print(lines);
    if (hasPatchRelease) process.exitCode = 1;
  } else {
    process.stderr.write(USAGE);
    process.exitCode = 2;
  }
} catch (error) {
  if (!(error instanceof BuildError || (error instanceof Error && "syscall" in error))) throw error;
  process.stderr.write(`k0s: ${error.message}\n`);
  process.exitCode = 1;
}
