/**
 * Holds YAML as an immutable tree in which each value remembers how and where it was written. Merging plain values would
 * lose both: `0644` and `no` mean one thing to Helm and another to YAML 1.2.
 */
import { type Alias, isAlias, isMap, isScalar, isSeq, LineCounter, type Node } from "yaml";
import { createRecentValuesCache } from "../../lib/core/memoize.ts";
import { measureIndentation, parseYamlStream, resolveAliases } from "../yaml/compose.ts";
import { listMapEntries } from "../yaml/merge-keys.ts";
import { MAX_CACHED_CHARS } from "../yaml/yaml.ts";
import type { DocumentFieldPath } from "../path.ts";

interface TreeBase {
  /** The path of the value in the file that it was read from. A generated value may have none. */
  readonly origin: DocumentFieldPath | undefined;
}

export interface ScalarTree extends TreeBase {
  readonly kind: "scalar";
  /** The value according to YAML 1.2. */
  readonly value: unknown;
  /** The text of an unquoted or tagged scalar, which has to be written back unchanged. */
  readonly spelling?: string;
}

export interface ListTree extends TreeBase {
  readonly kind: "list";
  readonly items: readonly Tree[];
}

export interface MapTree extends TreeBase {
  readonly kind: "map";
  readonly entries: ReadonlyMap<string, Tree>;
}

export type Tree = ScalarTree | ListTree | MapTree;

export const EMPTY_MAP: MapTree = { kind: "map", entries: new Map(), origin: undefined };

const recentTrees = createRecentValuesCache<Tree>(MAX_CACHED_CHARS);

/**
 * Reads text that decodeYamlDocument has accepted, so it has no alias bomb. An alias shares the tree of its anchor, and
 * a mistake inside it is therefore reported once, at the anchor. A wrong key in front of the alias is reported there.
 */
export function readTree(text: string): Tree {
  return recentTrees(text, () => parseTree(text));
}

function parseTree(text: string): Tree {
  const plain = text.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");
  const parsed = parseYamlStream(plain, new LineCounter(), (document) => document);
  const document = parsed.kind === "composed" ? parsed.documents[0] : undefined;
  if (document === undefined) return EMPTY_MAP;
  const aliases: ReadonlyMap<Alias, Node> = resolveAliases(document);
  const resolve = (node: unknown): unknown => (isAlias(node) ? aliases.get(node) : node);
  const anchored = new Map<unknown, Tree>();
  // A merged entry keeps the origin at which it was first read.
  const byPair = new Map<unknown, Tree>();
  function read(written: unknown, origin: DocumentFieldPath): Tree {
    const node = resolve(written);
    const shared = anchored.get(node);
    if (shared !== undefined) return { ...shared, origin };
    const tree = convert(node, origin);
    if ((isMap(node) || isSeq(node)) && node.anchor !== undefined) anchored.set(node, tree);
    return tree;
  }
  function convert(node: unknown, origin: DocumentFieldPath): Tree {
    if (isSeq(node)) return { kind: "list", origin, items: node.items.map((item, at) => read(item, [...origin, at])) };
    if (isMap(node)) {
      const entries = listMapEntries(node, aliases).map(({ pair }) => {
        const keyNode = resolve(pair.key);
        const key = isScalar(keyNode) ? String(keyNode.value) : "";
        const tree = byPair.get(pair) ?? read(pair.value, [...origin, key]);
        byPair.set(pair, tree);
        return [key, tree] as const;
      });
      return { kind: "map", origin, entries: new Map(entries) };
    }
    if (!isScalar(node)) return { kind: "scalar", origin, value: null, spelling: "" };
    const { value, tag, source: spelling = "" } = node;
    if (tag === undefined && node.type === "PLAIN" && !spelling.includes("\n"))
      return { kind: "scalar", origin, value, spelling };
    if (tag === undefined || typeof value === "string") return { kind: "scalar", origin, value };
    return { kind: "scalar", origin, value, spelling: `!!${tag.split(":").at(-1)} ${JSON.stringify(spelling)}` };
  }
  // Only the corium key of a cloud-config was checked. The rest may hold anything, and a node ignores it.
  const { contents } = document;
  return read((isMap(contents) ? contents.get("corium", true) : undefined) ?? contents, []);
}

/** Converts generated data to a tree, leaving out undefined fields. */
export function toTree(value: unknown, origin?: DocumentFieldPath): Tree {
  if (Array.isArray(value)) return { kind: "list", origin, items: value.map((item) => toTree(item, origin)) };
  if (typeof value !== "object" || value === null) return { kind: "scalar", origin, value };
  const defined = Object.entries(value).filter(([, item]) => item !== undefined);
  return { kind: "map", origin, entries: new Map(defined.map(([key, item]) => [key, toTree(item, origin)])) };
}

export function toPlainValue(tree: Tree | undefined): unknown {
  if (tree === undefined || tree.kind === "scalar") return tree?.value;
  if (tree.kind === "list") return tree.items.map(toPlainValue);
  return Object.fromEntries([...tree.entries].map(([key, item]) => [key, toPlainValue(item)]));
}

export interface TreeSize {
  readonly values: number;
  /** The total length of the keys and scalars, with the indentation of multi-line values. */
  readonly chars: number;
}

export function measureTree(tree: Tree, depth = 0): TreeSize {
  if (tree.kind === "scalar")
    return { values: 1, chars: (tree.spelling ?? String(tree.value)).length + measureIndentation(tree.value, depth) };
  let [values, chars] = [1, 0];
  for (const [key, child] of tree.kind === "map" ? tree.entries : tree.items.entries()) {
    const size = measureTree(child, depth + 1);
    values += size.values;
    chars += String(key).length + size.chars;
  }
  return { values, chars };
}

export const isNullTree = (tree: Tree | undefined): boolean => tree?.kind === "scalar" && tree.value === null;

/** Returns true for a key with nothing after its colon, as opposed to an explicit `null`. */
export const isBlankTree = (tree: Tree): boolean => tree.kind === "scalar" && tree.spelling === "";

/** Returns the value below these keys, or undefined if it is absent or null. */
export function getTree(tree: Tree | undefined, ...keys: readonly string[]): Tree | undefined {
  let at = tree;
  for (const key of keys) at = at?.kind === "map" ? at.entries.get(key) : undefined;
  return isNullTree(at) ? undefined : at;
}

export const getTreeValue = (tree: Tree | undefined, ...keys: readonly string[]): unknown =>
  toPlainValue(getTree(tree, ...keys));

export const getTreeItems = (tree: Tree | undefined): readonly Tree[] => (tree?.kind === "list" ? tree.items : []);

/**
 * Returns a copy with the value below these keys set, or removed if `value` is undefined. A parent that is not a map is
 * left as it is, for validation to report.
 */
export function withTree(map: MapTree, [key = "", ...rest]: readonly string[], value: Tree | undefined): MapTree {
  const entries = new Map(map.entries);
  if (rest.length > 0) {
    const child = getTree(map, key) ?? (value === undefined ? undefined : EMPTY_MAP);
    if (child?.kind !== "map") return map;
    entries.set(key, withTree(child, rest, value));
  } else if (value === undefined) entries.delete(key);
  else entries.set(key, value);
  return { ...map, entries };
}
