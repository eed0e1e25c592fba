/**
 * Masks the values of Kubernetes Secrets in YAML text. The values are replaced where they stand, so that a diff of two
 * masked texts shows the lines as they were written.
 */
import { type Alias, isAlias, isMap, isScalar, isSeq, LineCounter, type Node, type Scalar, visit } from "yaml";
import type { Document as YamlDocument } from "yaml";
import { parseYamlStream, resolveAliases } from "./compose.ts";

export const SECRET_DATA_FIELDS: readonly string[] = ["data", "stringData"];

type Mask = (value: string) => string;

interface Replacement {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/** Only an escape sequence can spell the kind `Secret` in another way. */
const MAY_HOLD_SECRET = /Secret|\\/;
const DECLARES_SECRET = /\bkind["']?\s*:\s*["']?Secret(?:List)?\b/;

/**
 * Masks a manifest file. Secrets are found in every document and at any depth, such as in a List or in a chart's values.
 * If the text is not valid YAML and may hold a Secret, all of it is masked.
 */
export function maskManifestSecrets(text: string, mask: Mask): string {
  if (!MAY_HOLD_SECRET.test(text)) return text;
  const parsed = parseYamlStream(text, new LineCounter(), (document) =>
    document.errors.length > 0 ? undefined : listReplacements(document, text, mask),
  );
  if (parsed.kind !== "composed" || parsed.documents.includes(undefined)) return `${mask(text)}\n`;
  let [masked, at] = ["", 0];
  for (const replacement of parsed.documents.flatMap((list) => list ?? []).toSorted((a, b) => a.start - b.start)) {
    if (replacement.start < at) continue;
    masked += text.slice(at, replacement.start) + replacement.text;
    at = replacement.end;
  }
  return masked + text.slice(at);
}

/**
 * Masks a string that may or may not be YAML. Examples are a chart's values in k0s.yaml, and the copy of an object that
 * kubectl keeps in the last-applied-configuration annotation.
 */
export const maskEmbeddedSecrets = (text: string, mask: Mask): string =>
  DECLARES_SECRET.test(text) ? maskManifestSecrets(text, mask) : text;

function listReplacements(document: YamlDocument.Parsed, text: string, mask: Mask): readonly Replacement[] {
  const aliases = resolveAliases(document);
  const data = findSecretData(document, aliases);
  const values = findScalarValues(data, aliases);
  const replacements = data.flatMap((node) => listCommentRemovals(node, text));
  visit(document, {
    Scalar: (key, node) => {
      const [start = 0, end = 0] = node.range ?? [];
      const source = text.slice(start, end).trimEnd();
      const replace = (shown: string) => void replacements.push({ start, end: start + source.length, text: shown });
      if (values.has(node)) return source === "" ? undefined : replace(mask(String(node.value)));
      // A scalar that is the whole document is skipped, because it would parse to itself again and again.
      if (key === null || typeof node.value !== "string") return undefined;
      const masked = maskEmbeddedSecrets(node.value, mask);
      return masked === node.value ? undefined : replace(formatScalarLike(source, masked));
    },
  });
  return replacements;
}

/** Formats a value as a literal block with the same indentation if `source` is one, and otherwise in quotes. */
function formatScalarLike(source: string, value: string): string {
  const [, header, indent = ""] = /^(\|\S*).*\n+( *)/.exec(source) ?? [];
  return header === undefined ? JSON.stringify(value) : `${header}\n${value.trimEnd().replace(/^/gm, indent)}`;
}

/** Finds the `data` and `stringData` of all Secrets. For an alias, it returns the node that has the anchor. */
function findSecretData(document: YamlDocument.Parsed, aliases: ReadonlyMap<Alias, Node>): readonly Node[] {
  const resolve = (node: unknown): unknown => (isAlias(node) ? aliases.get(node) : node);
  /** Returns all values of the named fields, including duplicates and those that a merge key (`<<`) brings in. */
  function getFields(object: unknown, names: readonly string[], seen = new Set<unknown>()): readonly unknown[] {
    const node = resolve(object);
    if (seen.has(node)) return [];
    seen.add(node);
    if (isSeq(node)) return node.items.flatMap((item) => getFields(item, names, seen));
    return (isMap(node) ? node.items : []).flatMap((pair) => {
      const key = resolve(pair.key);
      const name = isScalar(key) ? String(key.value) : "";
      return name === "<<" ? getFields(pair.value, names, seen) : names.includes(name) ? [resolve(pair.value)] : [];
    });
  }
  const found = new Set<unknown>();
  visit(document, {
    Map: (_, map) => {
      const kinds = getFields(map, ["kind"])
        .filter(isScalar)
        .map(({ value }) => value);
      // The items of a SecretList need no kind of their own.
      const secrets = kinds.includes("Secret") ? [map] : kinds.includes("SecretList") ? getFields(map, ["items"]) : [];
      for (const node of secrets.flatMap((secret) => getFields(secret, SECRET_DATA_FIELDS))) found.add(node);
    },
  });
  return [...found].filter((node) => isMap(node) || isSeq(node) || isScalar(node));
}

/** Collects the scalars below these nodes, without keys. It follows aliases, so that a value is masked at its anchor. */
function findScalarValues(roots: readonly Node[], aliases: ReadonlyMap<Alias, Node>): ReadonlySet<Scalar> {
  const nodes = new Set<unknown>(roots);
  // The loop also visits the nodes that it adds.
  for (const node of nodes) {
    if (isAlias(node)) nodes.add(aliases.get(node));
    if (isSeq(node)) for (const item of node.items) nodes.add(item);
    if (isMap(node)) for (const { value } of node.items) nodes.add(value);
  }
  return new Set([...nodes].filter(isScalar));
}

/** Removes the comments among a Secret's values, where people note the decoded or the previous value. */
function listCommentRemovals(data: Node, text: string): readonly Replacement[] {
  const [start = 0, , end = 0] = data.range ?? [];
  // Comments above the first key are outside the node's range.
  let at = start;
  for (let lines = data.commentBefore?.split("\n").length ?? 0; lines > 0; lines--) at = text.lastIndexOf("\n", at - 1);
  if (at < start) at = text.lastIndexOf("\n", at - 1) + 1;
  const removals: Replacement[] = [];
  const removeUpTo = (limit: number): void => {
    for (const { index, 0: comment } of text.slice(at, limit).matchAll(/(?<!\S)#.*/g))
      removals.push({ start: at + index, end: at + index + comment.length, text: "#" });
  };
  visit(data, {
    Scalar: (_, { range }) => {
      removeUpTo(range?.[0] ?? at);
      at = range?.[1] ?? at;
    },
  });
  removeUpTo(end);
  return removals;
}
