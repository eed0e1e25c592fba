import { withDocumentDefaults } from "../../config/defaults.ts";
import type { Document } from "../../config/document.ts";

/**
 * Overrides for a document. Blocks that every document has may be partial; lists and optional blocks must be complete.
 */
export type DocumentOverrides<T = Document> = {
  readonly [K in keyof T]?: T[K] extends readonly unknown[]
    ? T[K]
    : T[K] extends object
      ? DocumentOverrides<T[K]>
      : T[K];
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

/**
 * Returns a copy of the document with the changes applied. Maps are merged at every depth, and all other values are
 * replaced.
 */
export const withDocumentOverrides = (base: Document, changes: DocumentOverrides): Document =>
  merge(base, changes) as Document;

/** Creates a parsed document with every default filled in. Its role is `single` unless `changes` sets one. */
export const makeDocument = (changes: DocumentOverrides = {}): Document =>
  withDocumentOverrides(withDocumentDefaults({ role: changes.role ?? "single" }), changes);
