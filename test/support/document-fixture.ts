import { applyDefaults } from "../../config/defaults.ts";
import type { Document } from "../../config/document.ts";

/** A block that every document has may be given in part; a list or an optional block is given whole. */
export type Changes<T = Document> = {
  readonly [K in keyof T]?: T[K] extends readonly unknown[] ? T[K] : T[K] extends object ? Changes<T[K]> : T[K];
};

const isMap = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function merge(base: unknown, changes: unknown): unknown {
  if (!isMap(base) || !isMap(changes)) return changes;
  return {
    ...base,
    ...Object.fromEntries(Object.entries(changes).map(([key, value]) => [key, merge(base[key], value)])),
  };
}

/** Maps are merged at every depth, everything else is replaced. */
export const changeDocument = (base: Document, changes: Changes): Document => merge(base, changes) as Document;

/** A document as the parser leaves it, with every default filled in; a single node unless `changes` has a role. */
export const makeDocument = (changes: Changes = {}): Document =>
  changeDocument(applyDefaults({ role: changes.role ?? "single" }), changes);
