/**
 * Runs programs, caches stages and logs progress for the image build. None of this code ships in the node's program.
 */
import { createHash } from "node:crypto";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from "node:fs";
import { join } from "node:path";

/** A build failure that the user can fix. It is caught once, in build.ts. */
export class BuildError extends Error {}

/** Files and directories that the build creates end up in the image, where every service must be able to read them. */
export const BUILD_UMASK = 0o022;

export interface BuildToolSpawnOptions {
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly input?: string | Uint8Array;
}

/**
 * Runs a program to completion and returns its stdout. If the program fails, throws a BuildError with the end of its
 * output.
 */
export function runBuildTool(argv: readonly string[], options: BuildToolSpawnOptions = {}): string {
  const [program = ""] = argv;
  if (Bun.which(program) === null) {
    throw new BuildError(`${program} is not installed; run ./dev to see which Debian packages the build needs`);
  }
  const result = Bun.spawnSync([...argv], {
    ...(options.cwd !== undefined && { cwd: options.cwd }),
    env: { ...process.env, LC_ALL: "C", ...options.env },
    stdin: options.input === undefined ? "ignore" : Buffer.from(options.input),
    stdout: "pipe",
    stderr: "pipe",
  });
  if (result.exitCode !== 0) {
    const tail = (result.stdout.toString() + result.stderr.toString()).trimEnd().split("\n").slice(-30).join("\n");
    throw new BuildError(
      `${argv.slice(0, 6).join(" ")} … failed with ${result.exitCode ?? result.signalCode}:\n${tail}`,
    );
  }
  return result.stdout.toString();
}

export const sha256File = (path: string): string => {
  const hash = new Bun.CryptoHasher("sha256");
  hash.update(readFileSync(path));
  return hash.digest("hex");
};

/** Hashes the names, executable bits and contents of the given files and directories, in a stable order. */
export function hashDirectoryTrees(paths: readonly string[]): string {
  const hash = createHash("sha256");
  const visit = (path: string, name: string): void => {
    const stat = lstatSync(path, { throwIfNoEntry: false });
    if (stat === undefined) return void hash.update(`${name}\0absent\0`);
    if (stat.isSymbolicLink()) return void hash.update(`${name}\0link\0${readlinkSync(path)}\0`);
    if (!stat.isDirectory()) {
      hash.update(`${name}\0${(stat.mode & 0o111) !== 0 ? "x" : "-"}\0${stat.size}\0`);
      return void hash.update(readFileSync(path));
    }
    hash.update(`${name}/\0`);
    for (const entry of readdirSync(path).toSorted()) visit(join(path, entry), `${name}/${entry}`);
  };
  paths.forEach((path, index) => visit(path, String(index)));
  return hash.digest("hex");
}

export const computeCacheKey = (input: unknown): string =>
  createHash("sha256").update(JSON.stringify(input)).digest("hex").slice(0, 16);

const startedMs = Number(process.env["DEV_STARTED"]) * 1000 || Date.now();

/** Prefixes the seconds since `./dev` started, so that all programs of one command show the same clock. */
export const formatTimedLine = (text: string): string =>
  `${String(Math.floor((Date.now() - startedMs) / 1000)).padStart(4)}s  ${text}\n`;

export function logBuildProgress(text: string): void {
  process.stdout.write(formatTimedLine(text));
}

/** The name of an unfinished stage ends with the process ID of its build. */
function removePartialsOfDeadBuilds(directory: string): void {
  for (const entry of readdirSync(directory)) {
    if (entry.startsWith(".partial-") && !existsSync(`/proc/${entry.split("-").at(-1)}`))
      rmSync(join(directory, entry), { recursive: true, force: true });
  }
}

/**
 * Returns the cached result of a build stage, building it first if needed. `make` fills a temporary path, which is
 * renamed once it is complete.
 */
export function runCachedStage(
  directory: string,
  name: string,
  key: string,
  make: (path: string) => void,
  keep = 2,
): string {
  mkdirSync(directory, { recursive: true });
  const path = join(directory, `${name}-${key}`);
  if (existsSync(path)) {
    logBuildProgress(`${name}: using the cache (${key})`);
    utimesSync(path, new Date(), new Date());
    return path;
  }
  const startMs = performance.now();
  logBuildProgress(`${name}: preparing`);
  removePartialsOfDeadBuilds(directory);
  const partial = join(directory, `.partial-${name}-${key}-${process.pid}`);
  rmSync(partial, { recursive: true, force: true });
  try {
    make(partial);
    // A concurrent build may have finished the same stage first, and may already be using its result.
    if (!existsSync(path)) renameSync(partial, path);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
  utimesSync(path, new Date(), new Date());
  logBuildProgress(`${name}: ready in ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
  const entries = readdirSync(directory)
    .filter((entry) => /^[0-9a-f]{16}$/.test(entry.slice(name.length + 1)) && entry.startsWith(`${name}-`))
    .map((entry) => ({ entry, mtimeMs: statSync(join(directory, entry)).mtimeMs }))
    .toSorted((a, b) => b.mtimeMs - a.mtimeMs);
  for (const { entry } of entries.slice(keep)) rmSync(join(directory, entry), { recursive: true, force: true });
  return path;
}
