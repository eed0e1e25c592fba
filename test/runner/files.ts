/** Finds the test files, and determines each one's class and time budget. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export const TEST_CLASSES = ["fast", "loop", "container", "vm"] as const;
export type TestClass = (typeof TEST_CLASSES)[number];

/** The only file with a virtual machine in the fixed set. It builds its own image. */
export const MAIN_JOB_TEST_PATH = "test/qemu/main-job.vm.test.ts";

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
export const runsOnEveryCommit = ({ kind, path }: TestFile): boolean => kind !== "vm" || path === MAIN_JOB_TEST_PATH;

const DEFAULT_BUDGET_SECONDS: Readonly<Record<TestClass, number>> = { fast: 240, loop: 300, container: 900, vm: 300 };

export function classifyTestFile(path: string): TestClass {
  if (path.endsWith(".vm.test.ts")) return "vm";
  if (path.endsWith(".container.test.ts")) return "container";
  return path.endsWith(".loop.test.ts") ? "loop" : "fast";
}

/**
 * Reads a test file's time budget in seconds from a comment such as `// budget: 180 s` near its top, or returns the
 * default for its class.
 */
export function parseBudgetSeconds(text: string, kind: TestClass): number {
  const head = text.split("\n").slice(0, 12).join("\n");
  const declared = /budget: (\d+) s/.exec(head)?.[1];
  return declared === undefined ? DEFAULT_BUDGET_SECONDS[kind] : Number(declared);
}

/**
 * Lists the repository's files that have the given suffix. It skips out/, where a concurrent build may be removing
 * directories.
 */
export function findRepositoryFiles(repository: string, suffix: string, directory = ""): readonly string[] {
  return readdirSync(join(repository, directory), { withFileTypes: true })
    .filter(({ name }) => !name.startsWith(".") && name !== "node_modules" && name !== "out")
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return findRepositoryFiles(repository, suffix, path);
      return path.endsWith(suffix) ? [path] : [];
    })
    .toSorted();
}

export function findTestFiles(repository: string): readonly TestFile[] {
  const paths = findRepositoryFiles(repository, ".test.ts");
  const files = paths.map((path): TestFile => {
    const kind = classifyTestFile(path);
    const text = readFileSync(join(repository, path), "utf8");
    const needsImage = kind === "vm" && path !== MAIN_JOB_TEST_PATH && !path.startsWith("test/qemu/harness/");
    const isVmCluster = kind === "vm" && (text.includes("harness/cluster.ts") || path.endsWith("-cluster.vm.test.ts"));
    return { path, kind, budgetSeconds: parseBudgetSeconds(text, kind), needsImage, isVmCluster };
  });
  return files.toSorted((a, b) => TEST_CLASSES.indexOf(a.kind) - TEST_CLASSES.indexOf(b.kind));
}
