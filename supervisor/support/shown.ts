/** The document and k0s.yaml without the places where a secret of any name and length may stand. Pure. */
import { parse, stringify } from "yaml";
import { getAt } from "../../config/path.ts";
import { redactPlain } from "../../config/redact.ts";
import { rawDocument } from "../logs/document-secrets.ts";
import { MASKED } from "../logs/mask.ts";

const isMap = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function without(value: unknown, keys: readonly string[]): unknown {
  if (Array.isArray(value)) return value.map((item) => without(item, keys));
  if (!isMap(value)) return value;
  const entries = Object.entries(value).map(([key, inner]) => [
    key,
    keys.includes(key) ? MASKED : without(inner, keys),
  ]);
  return Object.fromEntries(entries);
}

/** Written anew, and so without its comments. Any manifest may hold a secret, not only a Secret. */
export function shownDocument(text: string): string {
  const raw = rawDocument(text);
  if (!isMap(raw)) throw new Error("it can't be read, and so its secrets can't be told from the rest");
  return stringify(without(redactPlain(raw, { isForReaders: true }), ["content"]), { lineWidth: 0 });
}

/** `document`: the one that it was rendered from. What the patch sets keeps its key alone. */
export function shownK0sConfig(text: string, document: string): string {
  let config: unknown;
  try {
    config = parse(text, { logLevel: "error" });
  } catch {
    // The parser's own words quote the file.
    throw new Error("it is no YAML, and so its secrets can't be told from the rest");
  }
  const patch = getAt(rawDocument(document), ["k0s", "patch"]);
  return stringify(without(unpatched(config, patch), ["values", "authPass"]), { lineWidth: 0 });
}

function unpatched(value: unknown, patch: unknown): unknown {
  if (patch === undefined) return value;
  if (!isMap(value) || !isMap(patch)) return MASKED;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, unpatched(inner, getAt(patch, [key]))]));
}
