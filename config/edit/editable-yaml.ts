/**
 * Helpers for editing a document's YAML while preserving the untouched values exactly. Scalars such as `0400` and `no`
 * have a meaning for Helm and k0s that converting them to a number or boolean would lose. This module does no I/O.
 */
import {
  type Document as YamlDocument,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  Pair,
  parseDocument,
  Scalar,
  YAMLMap,
  YAMLSeq,
} from "yaml";
import { resolveAliases } from "../yaml/compose.ts";
import { isMergeKey, listMapEntries } from "../yaml/merge-keys.ts";
import { documentSchema } from "../schema/root.ts";
import { decodeYamlDocument } from "../yaml/yaml.ts";
import { isStringInYaml11, parseYaml11Scalar } from "../yaml/yaml11.ts";

const parseAsStrings = (text: string): YamlDocument.Parsed =>
  parseDocument(text, { version: "1.2", schema: "failsafe", uniqueKeys: false });

/**
 * Parses a document for editing, with every scalar kept as a string. Merge keys are written out, because an
 * edit could otherwise neither see nor remove a merged field.
 */
export const parseEditableYaml = (text: string): YamlDocument => parseYamlWithMergedKeys(text) ?? parseAsStrings(text);

/**
 * Parses a document and writes out its merge keys and aliases. Returns undefined if it has no merge key, or cannot be
 * decoded within the limits on aliases.
 */
function parseYamlWithMergedKeys(text: string): YamlDocument | undefined {
  if (!text.includes("<<")) return undefined;
  const { problems } = decodeYamlDocument(text, Object.keys(documentSchema.shape));
  if (problems.some(({ code }) => code !== "foreign-keys")) return undefined;
  const parsed = parseAsStrings(text.replace(/\r\n?/g, "\n"));
  const aliases = resolveAliases(parsed);
  let hasMergeKey = false;
  /** An anchor stays where it was written, because the other keys of a cloud-config may use it. */
  function expand(node: unknown, isCopy: boolean): unknown {
    if (isAlias(node)) return expand(aliases.get(node), true);
    // A key without a colon has no value node, and the failsafe schema cannot write a null.
    if (!isScalar(node) && !isMap(node) && !isSeq(node)) return new Scalar("");
    const anchor = isCopy ? undefined : node.anchor;
    if (isScalar(node)) return Object.assign(node.clone(), { anchor });
    // What is merged into brackets may be a block, so only empty collections keep them.
    if (isSeq(node)) {
      const items = node.items.map((item) => expand(item, isCopy));
      return Object.assign(new YAMLSeq(parsed.schema), node, { anchor, items, flow: items.length === 0 });
    }
    hasMergeKey ||= node.items.some(({ key }) => isMergeKey(key));
    const items = listMapEntries(node, aliases).map(({ pair, mergedAt }) => {
      const isCopied = isCopy || mergedAt !== undefined;
      return new Pair(expand(pair.key, isCopied), expand(pair.value, isCopied));
    });
    return Object.assign(new YAMLMap(parsed.schema), node, { anchor, items, flow: items.length === 0 });
  }
  const document: YamlDocument = parsed;
  // Only the corium key of a cloud-config was decoded, so the rest must not be expanded.
  if (document.has("corium")) document.set("corium", expand(document.get("corium", true), false));
  else document.contents = expand(document.contents, false) as YamlDocument["contents"];
  return hasMergeKey ? document : undefined;
}

/** Returns true for an empty value, `null` or `~`. Editable YAML keeps these as strings, like every other scalar. */
export const isNullYamlNode = (node: unknown): boolean =>
  isScalar(node) &&
  (node.value === null ||
    (node.type === "PLAIN" && typeof node.value === "string" && parseYaml11Scalar(node.value) === null));

/**
 * Converts plain data into values for insertion into a document from parseEditableYaml, quoting strings where needed.
 */
export function toEditableYamlValue(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(toEditableYamlValue);
  if (typeof value === "object" && value !== null) {
    const definedEntries = Object.entries(value).filter(([, item]) => item !== undefined);
    return Object.fromEntries(definedEntries.map(([key, item]) => [key, toEditableYamlValue(item)]));
  }
  const scalar = new Scalar(String(value));
  if (typeof value === "string" && !isStringInYaml11(value)) scalar.type = Scalar.QUOTE_DOUBLE;
  return scalar;
}
