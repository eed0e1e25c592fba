/** Which test files there are, of which class, and how long each may take. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export type TestClass = "fast" | "loop" | "vm";

export interface TestFile {
  /** Relative to the repository. */
  readonly path: string;
  readonly kind: TestClass;
  readonly budgetSeconds: number;
  /** Boots the image, so it must be built before; the harness tests itself on a small guest. */
  readonly needsImage: boolean;
}

const DEFAULT_BUDGET: Readonly<Record<TestClass, number>> = { fast: 240, loop: 300, vm: 300 };

export function classOf(path: string): TestClass {
  if (path.endsWith(".vm.test.ts")) return "vm";
  return path.endsWith(".loop.test.ts") ? "loop" : "fast";
}

/** `// budget: 180 s`, near the top of the file. */
export function budgetOf(text: string, kind: TestClass): number {
  const head = text.split("\n").slice(0, 12).join("\n");
  const declared = /budget: (\d+) s/.exec(head)?.[1];
  return declared === undefined ? DEFAULT_BUDGET[kind] : Number(declared);
}

const ORDER: readonly TestClass[] = ["fast", "loop", "vm"];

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
    const needsImage = kind === "vm" && !path.startsWith("test/qemu/harness/");
    return { path, kind, budgetSeconds: budgetOf(text, kind), needsImage };
  });
  return files.toSorted((a, b) => ORDER.indexOf(a.kind) - ORDER.indexOf(b.kind));
}
