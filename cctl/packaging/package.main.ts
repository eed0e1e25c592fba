/** Implements `./dev package`, which builds cctl in every form that docs/guides/install-cctl.md lists. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { BuildError, logBuildProgress, sha256File } from "../../iso/build/run.ts";
import { readBuildVersion } from "../../iso/compile.ts";
import { buildDebianPackage } from "./debian.ts";
import { type CctlPackageBuildOptions, isCctlPlatform, CCTL_PLATFORMS, REPOSITORY_ROOT_DIR } from "./model.ts";
import { writeCctlJsBundle } from "./node-bundle.ts";
import { buildNpmPackage } from "./npm.ts";
import { buildSingleFileBinary } from "./single-file.ts";

const KINDS = ["npm", ...Object.keys(CCTL_PLATFORMS)];

const USAGE = `usage: ./dev package [--release] [--out DIR] [KIND…]

  KIND           Build only these: ${KINDS.join(", ")} (default: all)
  --release      Use the version from package.json without the -dev suffix
  --out DIR      Write the packages to this directory (default: out/package)
`;

function buildPackages(kinds: readonly string[], build: CctlPackageBuildOptions): void {
  const bundle = join(build.work, "npm");
  const notices = writeCctlJsBundle(bundle, build.version);
  const artifacts: string[] = [];
  const recordArtifact = (path: string): string => {
    logBuildProgress(path);
    artifacts.push(path);
    return path;
  };
  if (kinds.includes("npm")) recordArtifact(buildNpmPackage(bundle, build));
  for (const platform of kinds.filter(isCctlPlatform)) {
    const program = recordArtifact(buildSingleFileBinary(platform, build));
    const { debian } = CCTL_PLATFORMS[platform];
    if (debian === undefined) continue;
    if (Bun.which("dpkg-deb") === null)
      logBuildProgress(`skipping the Debian package for ${debian}: dpkg-deb is not installed`);
    else recordArtifact(buildDebianPackage({ program, architecture: debian, notices }, build));
  }
  writeFileSync(join(build.out, "LICENSES"), notices);
  recordArtifact(join(build.out, "LICENSES"));
  writeFileSync(
    join(build.out, "SHA256SUMS"),
    artifacts.map((path) => `${sha256File(path)}  ${basename(path)}\n`).join(""),
  );
  logBuildProgress(join(build.out, "SHA256SUMS"));
}

function readArguments(args: readonly string[]) {
  const options = {
    release: { type: "boolean" },
    out: { type: "string" },
    help: { type: "boolean", short: "h" },
  } as const;
  try {
    const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true });
    const unknown = positionals.find((kind) => !KINDS.includes(kind));
    if (unknown !== undefined) return `unknown package kind '${unknown}'`;
    return { ...values, kinds: positionals.length === 0 ? KINDS : [...new Set(positionals)] };
  } catch (error) {
    return (error as Error).message;
  }
}

async function main(args: readonly string[]): Promise<number> {
  const parsed = readArguments(args);
  if (typeof parsed === "string") {
    process.stderr.write(`package: ${parsed}\n${USAGE}`);
    return 2;
  }
  if (parsed.help === true) {
    process.stdout.write(USAGE);
    return 0;
  }
  const out = resolve(parsed.out ?? join(REPOSITORY_ROOT_DIR, "out/package"));
  const work = mkdtempSync(join(tmpdir(), "corium-package-"));
  try {
    mkdirSync(out, { recursive: true });
    buildPackages(parsed.kinds, { version: await readBuildVersion(parsed.release === true), out, work });
    return 0;
  } catch (error) {
    if (!(error instanceof BuildError || (error instanceof Error && "syscall" in error))) throw error;
    process.stderr.write(`package: ${error.message}\n`);
    return 1;
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

process.exitCode = await main(process.argv.slice(2));
