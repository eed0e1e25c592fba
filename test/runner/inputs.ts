/**
 * Finds the files that a test's result depends on, by reading the sources. Every rule errs towards too many inputs: an
 * extra one costs a rerun, while a missing one keeps a result that no longer holds.
 */
import { createHash } from "node:crypto";
import { lstatSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { findRepositoryFiles, type TestFile } from "./files.ts";

export interface TestFileInputs {
  readonly paths: readonly string[];
  /** A hash of the names, modes and contents of the inputs. */
  readonly hash: string;
  /** True if the k0s of the run is an input too. */
  readonly usesK0s: boolean;
  /**
   * Checks whether an input was modified or removed since the repository was scanned. Files that ended together share
   * `checked`, so that each input is inspected once.
   */
  readonly haveChanged: (checked: Map<string, boolean>) => boolean;
}

const COMMON_INPUTS = [
  "bun.lock",
  "bunfig.toml",
  "package.json",
  "tsconfig.json",
  "tsconfig.source.json",
  "dev",
  "dev-install.sh",
  "test/runner/preload.ts",
];
const SIMULATOR = "test/qemu/k0s-sim/";
const K0S_CHOICE = "sandbox/container/k0s.ts";
/** These name the root of the repository only to reach tools in out/. */
const READS_NO_SOURCES = ["test/runner/needs.ts"];
const TOUCHES_FILES = /\bimport\.meta\.(?!main)|"node:(fs|child_process)|\bBun\.(file|spawn|build|Glob|\$)/;

const isCode = (path: string): boolean => /\.tsx?$/.test(path);
const isTestCode = (path: string): boolean => /^(test|sandbox)\//.test(path) || path.endsWith(".test.ts");
const isInImage = (path: string): boolean =>
  path.startsWith(SIMULATOR) || !(isTestCode(path) || /^docs\/|^README\.md$|(^|\/)testdata\//.test(path));

/** Returns the strings that could be paths. Of a template, only the directory before the first variable is known. */
function pathsIn(text: string): readonly string[] {
  const whole = text.match(/(?<=["'`]|\}\/)[\w.@-][\w./@-]*(?=["'`])/g) ?? [];
  const directories = text.match(/(?<=`|\}\/)[\w.@-][\w./@-]*\/(?=[\w.@-]*\$\{)/g) ?? [];
  return [...new Set([...whole, ...directories])];
}

interface Source {
  readonly stamp: string;
  readonly hash: string;
  readonly imports: readonly string[];
  /** The files that this one imports or names. */
  readonly uses: readonly string[];
  /** A source that names the root of the repository or a build result may reach anything. */
  readonly usesRoot: boolean;
}

function stampOf(path: string): string {
  const stat = lstatSync(path, { throwIfNoEntry: false });
  return `${stat?.ctimeMs} ${stat?.size}`;
}

/** Reads the repository once, and returns a function that gives the inputs of a test file. */
export function scanTestInputs(repository: string): (file: Pick<TestFile, "path" | "kind">) => TestFileInputs {
  const all = findRepositoryFiles(repository, "");
  const filesUnder = new Map<string, string[]>();
  for (const path of all)
    for (let ancestor = path; ancestor !== "."; ancestor = dirname(ancestor)) {
      if (!filesUnder.has(ancestor)) filesUnder.set(ancestor, []);
      filesUnder.get(ancestor)?.push(path);
    }

  function readSource(path: string): Source {
    const full = join(repository, path);
    const stamp = stampOf(full);
    const stat = lstatSync(full);
    const content = stat.isFile() ? readFileSync(full) : Buffer.from(stat.isSymbolicLink() ? readlinkSync(full) : "");
    const hash = createHash("sha256").update(`${path}\0${stat.mode}\0`).update(content).digest("hex");
    const text = isCode(path) ? content.toString() : "";
    const named = pathsIn(text);
    const resolve = (from: string, name: string): string => join(from, name).replace(/\/$/, "");
    const directory = dirname(path);
    const imports = named
      .filter((name) => /^\.\.?\/.*\.\w+$/.test(name))
      .flatMap((name) => filesUnder.get(resolve(directory, name)) ?? []);
    if (!TOUCHES_FILES.test(text) || READS_NO_SOURCES.includes(path))
      return { stamp, hash, imports, uses: imports, usesRoot: false };
    const isLocated = /\bimport\.meta\.(?!main)/.test(text);
    const targets = named.flatMap((name) => [resolve(directory, name), resolve(".", name)]);
    const uses = targets.flatMap((target) => filesUnder.get(target) ?? []).filter((each) => !each.endsWith(".test.ts"));
    // The name of a data file may be computed, so all data near the source counts.
    const nearby = isLocated ? (filesUnder.get(directory) ?? []).filter((each) => !isCode(each)) : [];
    const namesRoot = isLocated && named.some((name) => name.startsWith("..") && resolve(directory, name) === ".");
    const usesRoot = namesRoot || targets.some((target) => target.startsWith("out/"));
    return { stamp, hash, imports, uses: [...new Set([...uses, ...nearby])], usesRoot };
  }

  const sources = new Map(all.map((path) => [path, readSource(path)]));
  const hasChanged = (path: string): boolean => stampOf(join(repository, path)) !== sources.get(path)?.stamp;
  const importsK0sChoice = (path: string): boolean => {
    const imported = new Set([path]);
    for (const each of imported) for (const next of sources.get(each)?.imports ?? []) imported.add(next);
    return imported.has(K0S_CHOICE);
  };
  return ({ path, kind }) => {
    const bootsImage = kind === "vm" || kind === "container";
    const reached = new Set([path, ...COMMON_INPUTS, ...(bootsImage ? all.filter(isInImage) : [])]);
    for (const each of reached) {
      // A test in the simulator's directory is part of the image's cache key, but nothing runs it there.
      if (each === path || !each.endsWith(".test.ts"))
        for (const used of sources.get(each)?.uses ?? []) reached.add(used);
    }
    const usesAll = !bootsImage && [...reached].some((each) => sources.get(each)?.usesRoot === true);
    const paths = usesAll ? all : all.filter((each) => reached.has(each));
    return {
      paths,
      usesK0s: kind === "container" || (kind === "vm" && importsK0sChoice(path)),
      hash: createHash("sha256")
        .update(paths.map((each) => sources.get(each)?.hash).join(""))
        .digest("hex"),
      haveChanged: (checked) => paths.some((each) => checked.getOrInsertComputed(each, hasChanged)),
    };
  };
}
