/** Reads a table of cases from test/testdata/cases. The README there describes their fields. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

export function readCaseTable<T extends { readonly name: string }>(table: "config" | "diff" | "render"): readonly T[] {
  const text = readFileSync(join(import.meta.dir, `../testdata/cases/${table}.jsonl`), "utf8");
  const lines = text.split("\n").filter(Boolean);
  if (lines.length === 0) throw new Error(`${table}.jsonl has no cases`);
  return lines.map((line) => JSON.parse(line) as T);
}
