import { maskQueries } from "../lib/core/secret.ts";
import type { Document } from "./document.ts";
import { getAt } from "./path.ts";
import { metaOf } from "./schema/meta.ts";
import { documentSchema } from "./schema/root.ts";
import { fieldAt, fromEntries } from "./schema/walk.ts";

export interface RedactOptions {
  /** What stands in the place of a value. Default `<secret:PATH>`, which is what rendered files have. */
  readonly mark?: (path: string, value: unknown) => unknown;
  /** Also add-on values, patches, manifest files that hold a Secret, and the queries of URLs. */
  readonly isForReaders?: boolean;
}

/** A copy of the document without its secrets. */
export function redact(document: Document, options: RedactOptions = {}): Document {
  return redactPlain(document, options) as Document;
}

/** The same for a document as it was given (`raw` of parseDocument), which may be wrong. */
export function redactPlain(value: unknown, options: RedactOptions = {}): unknown {
  const mark = options.mark ?? ((path: string): unknown => `<secret:${path}>`);
  const isHidden = (pattern: string): boolean => {
    const field = fieldAt(documentSchema, pattern);
    const hidden = field && metaOf(field).hidden;
    return hidden === "always" || (hidden === "from-readers" && options.isForReaders === true);
  };
  function copy(item: unknown, pattern: string, path: string): unknown {
    const isSecret = isHidden(pattern) && item !== undefined && item !== null;
    const isSecretManifest =
      options.isForReaders === true && pattern === "manifests[].files[].content" && holdsSecret(item);
    if (isSecret || isSecretManifest) return mark(path, item);
    if (options.isForReaders === true && typeof item === "string")
      return maskQueries(item, (query) => String(mark(path, query)));
    if (Array.isArray(item)) {
      return item.map((entry: unknown, index) =>
        copy(entry, `${pattern}[]`, `${path}[${nameOf(pattern, entry) ?? index}]`),
      );
    }
    if (typeof item !== "object" || item === null) return item;
    const prefix = (base: string): string => (base === "" ? "" : `${base}.`);
    return fromEntries(
      Object.entries(item).map(([key, inner]) => [key, copy(inner, prefix(pattern) + key, prefix(path) + key)]),
    );
  }
  return copy(value, "", "");
}

/** Lists of the schema's root are of named things, a registry by its host; peers are not. */
export function nameOf(pattern: string, entry: unknown): string | undefined {
  if (pattern.includes(".") && pattern !== "manifests[].files") return undefined;
  const name = getAt(entry, [pattern === "registries" ? "host" : "name"]);
  return typeof name === "string" ? name : undefined;
}

/** Rather once too often: the word may stand in a comment. */
const holdsSecret = (content: unknown): boolean =>
  typeof content !== "string" || /\bkind["']?\s*:\s*["']?Secret\b|"Secret"/.test(content);
