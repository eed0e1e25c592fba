/** Which test files there are, of which class, and how long each may take. */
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
  /** Starts from the shared test image and its installed disk. The harness tests itself on a small guest instead. */
  readonly needsImage: boolean;
  /** A cluster of virtual machines needs the whole host, because starved members lose their elections. */
  readonly isVmCluster: boolean;
}

/** The fixed set is what `./dev test` runs on every commit. */
export const isInFixedSet = ({ kind, path }: TestFile): boolean => kind !== "vm" || path === MAIN_JOB;

const DEFAULT_BUDGET: Readonly<Record<TestClass, number>> = { fast: 240, loop: 300, container: 900, vm: 300 };

export function classOf(path: string): TestClass {
  if (path.endsWith(".vm.test.ts")) return "vm";
  if (path.endsWith(".container.test.ts")) return "container";
  return path.endsWith(".loop.test.ts") ? "loop" : "fast";
}

/** `// budget: 180 s`, near the top of the file. */
export function budgetOf(text: string, kind: TestClass): number {
  const head = text.split("\n").slice(0, 12).join("\n");
  const declared = /budget: (\d+) s/.exec(head)?.[1];
  return declared === undefined ? DEFAULT_BUDGET[kind] : Number(declared);
}

/** The repository's files whose names end so. out/ is never entered: a build beside the tests removes folders there. */
export function findSources(repository: string, ending: string, folder = ""): readonly string[] {
  return readdirSync(join(repository, folder), { withFileTypes: true })
    .filter(({ name }) => !name.startsWith(".") && name !== "node_modules" && name !== "out")
    .flatMap((entry) => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) return findSources(repository, ending, path);
      return path.endsWith(ending) ? [path] : [];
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
