/** Parses the YAML files of cloud-init and Helm, within a document's limits on size, depth and aliases. */
import { type Document, isAlias, isMap, isNode, isScalar, isSeq, LineCounter } from "yaml";
import { MAX_ALIASED_CHARS, MAX_DOCUMENT_BYTES, MAX_YAML_DEPTH, parseYamlStream, resolveAliases } from "./compose.ts";
import { listMapEntries } from "./merge-keys.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { MAX_ALIASED_VALUES } from "./yaml.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { decodeUserText } from "../../lib/core/text.ts";

const TOO_DEEP = yamlErrorMessages.tooDeep().message;

/** Holds the line of each key of a parsed map, and of each index of a parsed list. */
export type LinesByCollection = Map<unknown, ReadonlyMap<string | number, number | undefined>>;

interface ForeignYamlOptions {
  readonly ignoresLaterDocuments?: boolean;
  /** Is filled while the file is parsed. */
  readonly linesByCollection?: LinesByCollection;
}

/** Decodes a file and parses it. An absent file is empty. */
export function parseForeignYamlFile(
  bytes: Uint8Array | undefined,
  options?: ForeignYamlOptions,
): Result<unknown, string> {
  const text = decodeUserText(bytes ?? new Uint8Array());
  return text.ok ? parseForeignYaml(text.value, options) : err(`${text.error.message}; ${text.error.hint}`);
}

/**
 * Every scalar stays a string, so that a name such as 0123 keeps its spelling, and null is the empty string. An empty file
 * is an empty map. Of two equal keys the last one wins, as in both tools.
 */
export function parseForeignYaml(
  text: string,
  { ignoresLaterDocuments = false, linesByCollection }: ForeignYamlOptions = {},
): Result<unknown, string> {
  if (Buffer.byteLength(text) > MAX_DOCUMENT_BYTES) return err("the file is larger than 1 MiB");
  const lines = new LineCounter();
  const failAt = (offset: number, problem = "invalid YAML") => err(`${problem} on line ${lines.linePos(offset).line}`);
  const parsed = parseYamlStream(text.replace(/\r\n?/g, "\n"), lines, (document) => document);
  if (parsed.kind !== "composed") return failAt(parsed.offset, parsed.kind === "too-deep" ? TOO_DEEP : undefined);
  const [document, second] = parsed.documents;
  if (document === undefined) return ok({});
  // The library's message quotes the text, which may hold a password.
  const errorAt = document.errors[0]?.pos[0] ?? (ignoresLaterDocuments ? undefined : second?.range[0]);
  if (errorAt !== undefined) return failAt(errorAt);
  try {
    return ok(toPlainValue(document, lines, linesByCollection) || {});
  } catch (error) {
    if (error instanceof RangeError) return err(error.message);
    throw error;
  }
}

/** Throws a RangeError at a limit. The library's own conversion searches the whole file for each alias. */
function toPlainValue(document: Document.Parsed, lines: LineCounter, linesByCollection?: LinesByCollection): unknown {
  const aliases = resolveAliases(document);
  const aliased = { values: 0, chars: 0 };
  function checkLimits(depth: number, isAliased: boolean, text = ""): void {
    if (depth > MAX_YAML_DEPTH) throw new RangeError(TOO_DEEP);
    if (!isAliased) return;
    aliased.chars += text.length;
    if (aliased.chars > MAX_ALIASED_CHARS) throw new RangeError(yamlErrorMessages.aliasesTooLarge().message);
    if (++aliased.values > MAX_ALIASED_VALUES) throw new RangeError(yamlErrorMessages.aliasBomb().message);
  }
  const findLine = (node: unknown) => (isNode(node) && node.range ? lines.linePos(node.range[0]).line : undefined);
  function convert(node: unknown, depth: number, isAliased: boolean): unknown {
    if (isAlias(node)) {
      if (!aliases.has(node)) throw new RangeError("aliases must refer to an earlier anchor");
      return convert(aliases.get(node), depth, true);
    }
    const text = isScalar(node) && node.value !== null ? node.source : "";
    checkLimits(depth, isAliased, text);
    if (isSeq(node)) {
      const list = node.items.map((item) => convert(item, depth + 1, isAliased));
      linesByCollection?.set(list, new Map(node.items.map(findLine).entries()));
      return list;
    }
    if (!isMap(node)) return text;
    const entries = listMapEntries(node, aliases, (at, level) => checkLimits(level, isAliased || at !== undefined));
    const fields = entries.map(({ pair, mergedAt }) => {
      const [key, value] = [pair.key, pair.value].map((part) =>
        convert(part, depth + 1, isAliased || mergedAt !== undefined),
      );
      return { name: typeof key === "string" ? key : "?", value, keyNode: pair.key };
    });
    const map = Object.fromEntries(fields.map(({ name, value }) => [name, value]));
    linesByCollection?.set(map, new Map(fields.map(({ name, keyNode }) => [name, findLine(keyNode)])));
    return map;
  }
  return convert(document.contents, 0, false);
}
