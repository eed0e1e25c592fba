/** Finds the test files, and determines each one's class and time budget. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export const CLASSES = ["fast", "loop", "container", "vm"] as const;
export type TestClass = (typeof CLASSES)[number];

/** The only file with a virtual machine in the fixed set. It builds its own image. */
export const MAIN_JOB = "test/qemu/main-job.vm.test.ts";

export interface TestFile {
  /** Relative to the repository. */
  readonly path: string;
  readonly kind: TestClass;
  readonly budgetSeconds: number;
  /**
   * True if the file needs the shared test image and its installed disk. The harness's own tests use a small guest
   * instead.
   */
  readonly needsImage: boolean;
  /** A cluster of virtual machines needs the whole host, because starved members lose their elections. */
  readonly isVmCluster: boolean;
}

/** Returns true if `./dev test` runs this file on every commit. */
export const isInFixedSet = ({ kind, path }: TestFile): boolean => kind !== "vm" || path === MAIN_JOB;

const DEFAULT_BUDGET_SECONDS: Readonly<Record<TestClass, number>> = { fast: 240, loop: 300, container: 900, vm: 300 };

export function classOf(path: string): TestClass {
  if (path.endsWith(".vm.test.ts")) return "vm";
  if (path.endsWith(".container.test.ts")) return "container";
  return path.endsWith(".loop.test.ts") ? "loop" : "fast";
}

/**
 * Reads a test file's time budget in seconds from a comment such as `// budget: 180 s` near its top, or returns the
 * default for its class.
 */
export function budgetOf(text: string, kind: TestClass): number {
  const head = text.split("\n").slice(0, 12).join("\n");
  const declared = /budget: (\d+) s/.exec(head)?.[1];
  return declared === undefined ? DEFAULT_BUDGET_SECONDS[kind] : Number(declared);
}

/**
 * Lists the repository's files that have the given suffix. It skips out/, where a concurrent build may be removing
 * directories.
 */
export function findSources(repository: string, suffix: string, directory = ""): readonly string[] {
  return readdirSync(join(repository, directory), { withFileTypes: true })
    .filter(({ name }) => !name.startsWith(".") && name !== "node_modules" && name !== "out")
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return findSources(repository, suffix, path);
      return path.endsWith(suffix) ? [path] : [];
    })
    .toSorted();
}

export function findTestFiles(repository: string): readonly TestFile[] {
  const paths = findSources(repository, ".test.ts");
  const files = paths.map((path): TestFile => {
    const kind = classOf(path);
    const text = readFileSync(join(repository, path), "utf8");
    const needsImage = kind === "vm" && path !== MAIN_JOB && !path.startsWith("test/qemu/harness/");
    const isVmCluster = kind === "vm" && text.includes("harness/cluster.ts");
    return { path, kind, budgetSeconds: budgetOf(text, kind), needsImage, isVmCluster };
  });
  return files.toSorted((a, b) => CLASSES.indexOf(a.kind) - CLASSES.indexOf(b.kind));
}
