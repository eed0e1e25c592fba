/**
 * Decodes YAML text into plain values and records the position of each. It knows nothing about the schema except its
 * top-level keys.
 */
import { isAlias, isMap, isPair, isScalar, isSeq, LineCounter } from "yaml";
import type { Alias, Document as YamlDocument, Node, YAMLMap } from "yaml";
import { createRecentValuesCache } from "../../lib/core/memoize.ts";
import {
  measureIndentation,
  parseYamlStream,
  resolveAliases,
  MAX_ALIASED_CHARS,
  MAX_DOCUMENT_BYTES,
  MAX_YAML_DEPTH,
} from "./compose.ts";
import { listMapEntries, type MapEntry } from "./merge-keys.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { valueTypeNames } from "../messages/kinds.ts";
import { isMisspelling, findClosestWord } from "../values/names.ts";
import { formatDocumentPath, toUniquePathKey, type DocumentFieldPath } from "../path.ts";
import { describeUnknownTag, describeYamlError } from "./yaml-error.ts";

export const MAX_ALIASED_VALUES = 10_000;
const MAX_INDENTATION_CHARS = 4 * 1024 * 1024;
/** YAML's limit for single-line keys is applied to explicit `? key` too, because every path below a key repeats it. */
const MAX_KEY_LENGTH = 1024;

/**
 * The location of a value, as character offsets into the text after CRLF was converted to LF. `source` is a scalar
 * exactly as written.
 */
export interface YamlValueLocation {
  readonly key?: number;
  readonly value: number;
  readonly source?: string;
  /** True for a scalar that has neither quotes nor a tag. */
  readonly isPlain?: boolean;
  /** For a null value, the text of any comment written in its place. */
  readonly comment?: string;
  /** True for a literal block (`|`), in which each line of the value is one line of the text. */
  readonly isLiteralBlock?: true;
}

export interface TextPosition {
  readonly line: number;
  readonly column: number;
}

export interface DocumentProblem extends ValidationProblem {
  readonly path: DocumentFieldPath;
  /** The offset in the text, for problems that do not belong to a value in the document. */
  readonly offset?: number;
  /** The offset within a string value, for problems inside a manifest. */
  readonly offsetInValue?: number;
}

export interface DecodedYaml {
  readonly problems: readonly DocumentProblem[];
  /** The top-level configuration map, absent if the text has none. */
  readonly root?: Readonly<Record<string, unknown>>;
  readonly places: ReadonlyMap<string, YamlValueLocation>;
  readonly positionOf: (offset: number) => TextPosition;
  /** The offset at which each line of the text starts. */
  readonly lineStarts: readonly number[];
}

/** Thrown to abort decoding when the whole document is invalid. */
class FatalDecodeError extends Error {
  readonly problem: ValidationProblem;
  readonly offset: number | undefined;
  constructor(problem: ValidationProblem, offset?: number) {
    super(problem.message);
    this.problem = problem;
    this.offset = offset;
  }
}

/** A cache keeps no more text than this, because the positions of a document take many times its size in memory. */
export const MAX_CACHED_CHARS = 32 * 1024;

/** cctl and the nodes decode the same document several times for each change. */
const recentlyDecoded = createRecentValuesCache<DecodedYaml>(MAX_CACHED_CHARS);

/** Decodes a document. Callers share the result, so they must not change it. */
export function decodeYamlDocument(text: string, rootKeys: readonly string[]): DecodedYaml {
  return recentlyDecoded(`${rootKeys.join()}\n${text}`, () => decodeSource(text, rootKeys));
}

function decodeSource(text: string, rootKeys: readonly string[]): DecodedYaml {
  const lines = new LineCounter();
  const positionOf = (offset: number): TextPosition => {
    const { line, col } = lines.linePos(offset);
    return { line: Math.max(1, line), column: Math.max(1, col) };
  };
  const decoder = { problems: [] as DocumentProblem[], places: new Map<string, YamlValueLocation>(), lines };
  const empty = { places: decoder.places, positionOf, lineStarts: lines.lineStarts };
  try {
    return { ...empty, ...decodeText(normalizeText(text, lines), rootKeys, decoder, positionOf) };
  } catch (error) {
    const fatalError = error instanceof RangeError ? new FatalDecodeError(yamlErrorMessages.tooDeep()) : error;
    if (!(fatalError instanceof FatalDecodeError)) throw error;
    const offset = fatalError.offset === undefined ? {} : { offset: fatalError.offset };
    return { ...empty, problems: [...decoder.problems, { ...fatalError.problem, path: [], ...offset }] };
  }
}

function normalizeText(text: string, lines: LineCounter): string {
  if (Buffer.byteLength(text) > MAX_DOCUMENT_BYTES) throw new FatalDecodeError(yamlErrorMessages.tooLarge());
  const plain = text.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");
  const locate = (problem: ValidationProblem, offset: number): FatalDecodeError => {
    lines.addNewLine(0);
    for (let at = plain.indexOf("\n"); at >= 0; at = plain.indexOf("\n", at + 1)) lines.addNewLine(at + 1);
    return new FatalDecodeError(problem, offset);
  };
  const nul = plain.indexOf("\0");
  const loneSurrogateAt = plain.isWellFormed() ? -1 : plain.search(LONE_SURROGATE);
  if (nul < 0 && loneSurrogateAt < 0) return plain;
  throw nul < 0 ? locate(yamlErrorMessages.halfCharacter(), loneSurrogateAt) : locate(yamlErrorMessages.nul(), nul);
}

/** A lone surrogate can only arrive in a JSON request, and cannot be stored in a UTF-8 file. */
const LONE_SURROGATE = /[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/;

interface Decoder {
  readonly problems: DocumentProblem[];
  readonly places: Map<string, YamlValueLocation>;
  readonly lines: LineCounter;
}

function decodeText(
  text: string,
  rootKeys: readonly string[],
  decoder: Decoder,
  positionOf: (offset: number) => TextPosition,
): Pick<DecodedYaml, "problems" | "root"> {
  const composed = parseYamlStream(text, decoder.lines, (document) => document);
  if (composed.kind !== "composed") {
    const isDeep = composed.kind === "too-deep";
    throw new FatalDecodeError(
      isDeep ? yamlErrorMessages.tooDeep() : yamlErrorMessages.syntax("OPEN_BRACKET"),
      composed.offset,
    );
  }
  if (composed.directiveAt !== undefined)
    throw new FatalDecodeError(yamlErrorMessages.directive(), composed.directiveAt);
  const { documents } = composed;
  const seen = new Set<number>();
  const errors = documents.flatMap((document) => document.errors.map((error) => ({ document, error })));
  for (const { document, error } of errors) {
    const { line } = positionOf(error.pos[0]);
    if (seen.has(line) || seen.size >= 10) continue;
    seen.add(line);
    const { problem, offset } = describeYamlError(document, error, text);
    decoder.problems.push({ ...problem, path: [], offset });
  }
  if (seen.size > 0) return { problems: decoder.problems };
  const [document, ...others] = documents;
  const extra = others.find((other) => !isNullNode(other.contents));
  if (extra !== undefined) {
    decoder.problems.push({ ...yamlErrorMessages.secondDocument(), path: [], offset: startOffset(extra.contents) });
  }
  if (document === undefined || isNullNode(document.contents))
    throw new FatalDecodeError(yamlErrorMessages.emptyDocument());
  return decodeDocument(document as YamlDocument.Parsed, rootKeys, decoder, positionOf);
}

function decodeDocument(
  document: YamlDocument.Parsed,
  rootKeys: readonly string[],
  decoder: Decoder,
  positionOf: (offset: number) => TextPosition,
): Pick<DecodedYaml, "problems" | "root"> {
  const top = document.contents;
  if (!isMap(top)) throw new FatalDecodeError(yamlErrorMessages.notAMap(kindOf(top)), startOffset(top));
  const aliases = resolveAliases(document);
  const corium = top.items.filter((pair) => isScalar(pair.key) && pair.key.value === "corium");
  const context: Context = {
    ...decoder,
    aliases,
    positionOf,
    aliased: { count: 0, chars: 0 },
    indentation: { chars: 0 },
  };
  const [block, duplicate] = corium;
  if (duplicate !== undefined) {
    const line = positionOf(startOffset(block?.key)).line;
    decoder.problems.push({ ...yamlErrorMessages.coriumTwice(line), path: [], offset: startOffset(duplicate.key) });
  }
  if (block === undefined) {
    const keys = listEntries(context, top, undefined)
      .map(({ pair }) => (isScalar(pair.key) ? pair.key.value : undefined))
      .filter(isText);
    if (!keys.some((key) => rootKeys.includes(key))) {
      const known = ["corium", ...rootKeys];
      const key = keys.find((candidate) => isMisspelling(candidate, known));
      throw new FatalDecodeError(
        yamlErrorMessages.noConfiguration(key, key === undefined ? undefined : findClosestWord(key, known)),
        startOffset(top),
      );
    }
    return { problems: decoder.problems, root: readMap(context, top, [], undefined, 0) };
  }
  reportForeignKeys(decoder, top);
  const value = resolveAlias(context, block.value as Node | null, startOffset(block.key));
  if (!isMap(value)) throw new FatalDecodeError(yamlErrorMessages.coriumNotAMap(kindOf(value)), startOffset(block.key));
  const offset = isAlias(block.value) ? startOffset(block.value) : undefined;
  return { problems: decoder.problems, root: readMap(context, value, [], offset, 0) };
}

/**
 * Warns about keys next to `corium:`, which are meant for cloud-init and ignored by this image. Keys that start with
 * `x-` are allowed for anchors and notes.
 */
function reportForeignKeys(decoder: Decoder, top: YAMLMap): void {
  const foreign = top.items
    .map(({ key }) => key)
    .filter(isScalar)
    .filter(({ value }) => isText(value) && value !== "corium" && !value.startsWith("x-"));
  const names = [...new Set(foreign.map(({ value }) => String(value)))];
  if (names.length > 0)
    decoder.problems.push({ ...yamlErrorMessages.foreignKeys(names), path: [], offset: startOffset(foreign[0]) });
}

interface Context extends Decoder {
  readonly aliases: ReadonlyMap<Alias, Node>;
  readonly positionOf: (offset: number) => TextPosition;
  readonly aliased: { count: number; chars: number };
  readonly indentation: { chars: number };
  /** The offset of an enclosing `<<: *alias`. Merged values count as aliased, but keep their own positions. */
  readonly mergedAt?: number;
}

function resolveAlias(context: Context, node: Node | null, offset: number): Node | null {
  if (!isAlias(node)) return node;
  const target = context.aliases.get(node);
  if (target === undefined)
    throw new FatalDecodeError(yamlErrorMessages.aliasWithoutAnchor(), node.range?.[0] ?? offset);
  return target;
}

function countAliasedValue({ aliased }: Context, offset: number): void {
  if (++aliased.count > MAX_ALIASED_VALUES) throw new FatalDecodeError(yamlErrorMessages.aliasBomb(), offset);
}

function listEntries(context: Context, map: YAMLMap, aliasAt: number | undefined): readonly MapEntry[] {
  return listMapEntries(map, context.aliases, (mergedAt, depth) => {
    const at = aliasAt ?? context.mergedAt ?? mergedAt;
    if (depth > MAX_YAML_DEPTH) throw new FatalDecodeError(yamlErrorMessages.tooDeep(), at);
    if (at !== undefined) countAliasedValue(context, at);
  });
}

function countAliasedText({ aliased }: Context, node: Node | null, offset: number): void {
  aliased.chars += isScalar(node) ? (node.source?.length ?? 0) : 0;
  if (aliased.chars > MAX_ALIASED_CHARS) throw new FatalDecodeError(yamlErrorMessages.aliasesTooLarge(), offset);
}

/**
 * Converts a YAML node to a plain value. `aliasAt` is the offset of an enclosing alias, which is used as the position
 * of everything inside it.
 */
function readValue(
  context: Context,
  rawNode: Node | null,
  path: DocumentFieldPath,
  key: number | undefined,
  aliasAt: number | undefined,
  depth: number,
): unknown {
  if (depth > MAX_YAML_DEPTH) throw new FatalDecodeError(yamlErrorMessages.tooDeep(), aliasAt ?? startOffset(rawNode));
  const node = resolveAlias(context, rawNode, key ?? 0);
  const at = aliasAt ?? (isAlias(rawNode) ? startOffset(rawNode) : undefined);
  const expandedAt = context.mergedAt ?? at;
  if (expandedAt !== undefined) {
    countAliasedValue(context, expandedAt);
    countAliasedText(context, node, expandedAt);
  }
  const value = at ?? (node === null ? (key ?? 0) : startOffset(node));
  const isPlain = isScalar(node) && node.type === "PLAIN" && node.tag === undefined;
  const source = isScalar(node) && typeof node.source === "string" ? { source: node.source, isPlain } : {};
  const comment = isNullNode(node) && typeof node?.comment === "string" ? { comment: node.comment } : {};
  const block =
    at === undefined && isScalar(node) && node.type === "BLOCK_LITERAL" ? { isLiteralBlock: true as const } : {};
  const place = { value, ...(key === undefined ? {} : { key }), ...source, ...comment, ...block };
  context.places.set(formatDocumentPath(path), place).set(toUniquePathKey(path), place);
  if (node === null) return null;
  if ((isScalar(node) || isMap(node) || isSeq(node)) && !isCoreTag(node.tag)) {
    context.problems.push({ ...describeUnknownTag(node.tag), path });
  }
  if (isScalar(node)) {
    context.indentation.chars += measureIndentation(node.value, depth);
    if (context.indentation.chars > MAX_INDENTATION_CHARS)
      throw new FatalDecodeError(yamlErrorMessages.indentationTooLarge(), value);
    if (isText(node.value) && !node.value.isWellFormed())
      context.problems.push({ ...yamlErrorMessages.halfCharacter("value"), path });
    return node.value;
  }
  if (isSeq(node)) return node.items.map((item, index) => readItem(context, item, [...path, index], at, depth));
  if (isMap(node)) return readMap(context, node, path, at, depth);
  return null;
}

function readItem(
  context: Context,
  item: unknown,
  path: DocumentFieldPath,
  at: number | undefined,
  depth: number,
): unknown {
  // `[a: 1]` is a list that contains a single-pair map.
  const node = isPair(item) ? null : (item as Node | null);
  return readValue(context, node, path, undefined, at, depth + 1);
}

function readMap(
  context: Context,
  map: YAMLMap,
  path: DocumentFieldPath,
  at: number | undefined,
  depth: number,
): Record<string, unknown> {
  const entries = new Map<string, unknown>();
  if (isTemplate(map)) {
    context.problems.push({ ...yamlErrorMessages.template(), path });
    return {};
  }
  for (const { pair, mergedAt = context.mergedAt } of listEntries(context, map, at)) {
    const keyNode = resolveAlias(context, pair.key, at ?? 0);
    const offset = at ?? startOffset(pair.key);
    if ((at ?? mergedAt) !== undefined || isAlias(pair.key)) countAliasedText(context, keyNode, offset);
    const key = isScalar(keyNode) ? keyNode.value : undefined;
    // An entry that is refused here is not counted as a value below.
    if (mergedAt !== undefined && (!isText(key) || entries.has(key))) countAliasedValue(context, mergedAt);
    if (typeof key !== "string") {
      const written = isScalar(keyNode) ? (keyNode.source ?? "null") : "?";
      context.problems.push({ ...yamlErrorMessages.nonStringKey(), path: [...path, written], offset });
      continue;
    }
    if (key.length > MAX_KEY_LENGTH) {
      context.problems.push({ ...yamlErrorMessages.syntax("KEY_OVER_1024_CHARS"), path: [], offset });
      continue;
    }
    const here = [...path, key];
    if (entries.has(key)) {
      const first = context.places.get(formatDocumentPath(here))?.key ?? 0;
      const problem = yamlErrorMessages.duplicateKey(context.positionOf(first).line);
      context.problems.push({ ...problem, path: here, offset });
      continue;
    }
    const inner = mergedAt === undefined ? context : { ...context, mergedAt };
    entries.set(key, readValue(inner, pair.value, here, offset, at, depth + 1));
  }
  return Object.fromEntries(entries);
}

/** Detects an unrendered `{{ name }}` placeholder, which YAML parses as a map whose only key is a map. */
const isTemplate = ({ items: [pair, ...others] }: YAMLMap): boolean =>
  pair !== undefined && others.length === 0 && isMap(pair.key) && isNullNode(pair.value);

const CORE_TAGS = ["str", "int", "float", "bool", "null", "map", "seq"].map((name) => `tag:yaml.org,2002:${name}`);
const isCoreTag = (tag: string | undefined): boolean => tag === undefined || CORE_TAGS.includes(tag);

const isText = (value: unknown): value is string => typeof value === "string";
const isNullNode = (node: unknown): boolean => node === null || (isScalar(node) && node.value === null);

function startOffset(node: unknown): number {
  const range = (node as { readonly range?: readonly number[] | null } | null | undefined)?.range;
  return range?.[0] ?? 0;
}

function kindOf(node: unknown): string {
  if (isSeq(node)) return valueTypeNames.list;
  if (isMap(node)) return valueTypeNames.map;
  return isNullNode(node) ? valueTypeNames.nothing : valueTypeNames.text;
}
