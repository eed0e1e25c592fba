/** Reads the imports of source files and finds cycles in them, for the test of the architecture. */
import { join } from "node:path";

/** Maps the path of each file to its text. */
export type Sources = ReadonlyMap<string, string>;

export const isTest = (file: string): boolean => file.startsWith("test/") || file.endsWith(".test.ts");

/**
 * Strips comments, which may mention things that code must not use. A regular expression is enough, because our strings
 * contain `//` only in URLs.
 */
export const withoutComments = (text: string): string =>
  text.replace(/\/\*[\s\S]*?\*\//g, "").replace(/(^|[^:"'`\w])\/\/.*$/gm, "$1");

interface Import {
  readonly isType: boolean;
  /** True for `import()`, which loads its module only when it runs. */
  readonly isOnDemand: boolean;
}

function importsOf(text: string): (Import & { readonly specifier: string })[] {
  const found: (Import & { specifier: string })[] = [];
  const code = withoutComments(text);
  for (const match of code.matchAll(/^(?:import|export)\s+(type\s)?[^;"]*?from\s+"([^"]+)"/gm)) {
    found.push({ specifier: match[2] ?? "", isType: match[1] !== undefined, isOnDemand: false });
  }
  for (const match of code.matchAll(/(?:^import\s+|\bimport\(\s*)"([^"]+)"/gm)) {
    found.push({ specifier: match[1] ?? "", isType: false, isOnDemand: match[0].includes("(") });
  }
  return found;
}

export function edgesOf(file: string, text: string): (Import & { readonly to: string })[] {
  return importsOf(text)
    .filter(({ specifier }) => specifier.startsWith("."))
    .map(({ specifier, ...rest }) => ({ to: join(file, "..", specifier), ...rest }));
}

/** Maps each file or directory to those that it imports. */
type Graph = ReadonlyMap<string, ReadonlySet<string>>;

/** Builds the graph of imports between groups of files. By default each file is its own group. */
function buildImportGraph(sources: Sources, groupOf = (file: string): string => file): Graph {
  const graph = new Map<string, Set<string>>();
  for (const [file, text] of sources) {
    const targets = graph.get(groupOf(file)) ?? new Set();
    for (const { to } of edgesOf(file, text)) if (sources.has(to)) targets.add(groupOf(to));
    graph.set(groupOf(file), targets);
  }
  return graph;
}

function findCycles(graph: Graph): string[] {
  const cycles: string[] = [];
  const finished = new Set<string>();
  const visit = (name: string, trail: readonly string[]): void => {
    if (trail.includes(name)) cycles.push([...trail.slice(trail.indexOf(name)), name].join(" → "));
    else if (!finished.has(name)) {
      for (const next of graph.get(name) ?? []) visit(next, [...trail, name]);
      finished.add(name);
    }
  };
  for (const name of graph.keys()) visit(name, []);
  return cycles;
}

export const findFileCycles = (sources: Sources): string[] => findCycles(buildImportGraph(sources));

/** Matches a subject, which is a subdirectory of one of these four, and optionally a directory inside the subject. */
const SUBJECT = /^((?:lib|provision|supervisor|cctl)\/[^/]+\/)(?:[^/]+\/)?/;

/**
 * Finds cycles between top-level directories and subjects. A directory inside a subject is part of it if the two import
 * each other, as `supervisor/server/` and its `routes/` do. Otherwise it stands alone, as `supervisor/upgrade/auto/` does.
 */
export function findDirectoryCycles(sources: Sources): string[] {
  const product = new Map([...sources].filter(([file]) => !isTest(file)));
  const subjectOf = (file: string): string => SUBJECT.exec(file)?.[1] ?? file.replace(/\/.*/, "/");
  const innerOf = (file: string): string => SUBJECT.exec(file)?.[0] ?? subjectOf(file);
  const inner = buildImportGraph(product, innerOf);
  const imports = (from: string, to: string): boolean => inner.get(from)?.has(to) === true;
  const graph = buildImportGraph(product, (file) => {
    const [subject, directory] = [subjectOf(file), innerOf(file)];
    return imports(subject, directory) && imports(directory, subject) ? subject : directory;
  });
  return findCycles(new Map([...graph].map(([name, targets]) => [name, targets.difference(new Set([name]))])));
}
