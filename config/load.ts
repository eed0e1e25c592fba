import type { Finding } from "../lib/core/finding.ts";
import { capFindings } from "./cap.ts";
import { applyDefaults } from "./defaults.ts";
import type { Document } from "./document.ts";
import { secretTexts, withoutKnown } from "./known-secrets.ts";
import { readFreeMaps } from "./free-maps.ts";
import { CODES } from "./messages/codes.ts";
import { decodeSays } from "./messages/decode.ts";
import { hasCommentBelow, withPastedCauses } from "./pasted.ts";
import { formatPath, getAt, type Path } from "./path.ts";
import { RULES } from "./rules/all.ts";
import type { RuleContext } from "./rules/rule.ts";
import { documentSchema, type DocumentDraft, type DocumentInput } from "./schema/root.ts";
import { findValueless } from "./schema/valueless.ts";
import { checkShape } from "./shape.ts";
import { shownPath } from "./shown-key.ts";
import { decode, type Decoded, type PlacedProblem, type Position } from "./yaml.ts";

export interface ParseOptions {
  /** The file name to show in findings. */
  readonly file?: string;
  /**
   * The current time, used to check certificate validity. Pass `ALREADY_APPLIED_TIME` for a document that the node
   * already runs.
   */
  readonly nowMs: number;
  /** The k0s versions that this release supports. If omitted, there is no warning about an unlisted version. */
  readonly k0sVersions?: readonly string[];
}

export interface ParsedDocument {
  /** Up to a hundred errors and warnings, in document order. They never contain any part of a secret. */
  readonly findings: readonly Finding[];
  /** The number of findings that were left out because of the limit. */
  readonly omitted: number;
  /** The document with defaults applied. It is present if and only if there are no errors. */
  readonly document?: Document;
  /** The configuration as plain data, before nulls are dropped. It is present whenever the YAML could be parsed. */
  readonly raw?: unknown;
  /**
   * Returns the position of a path's key or list entry. An empty path gives the start of the document, and a path that
   * is not set gives undefined.
   */
  readonly positionOf: (path: string) => Position | undefined;
}

/**
 * Pass this as `nowMs` to parse a document that the node already runs. It skips the checks that must not stop a running
 * node: certificate expiry, a clock that went backwards, and rules added in later releases.
 */
export const ANY_TIME = Number.NaN;

const ROOT_KEYS = Object.keys(documentSchema.shape);

/**
 * Parses and validates a document, standalone or inside a cloud-config. It does not access the network, disk or clock.
 */
export function parseDocument(text: string | Uint8Array, options: ParseOptions): ParsedDocument {
  const read = decode(text, ROOT_KEYS);
  const parseContext = { places: read.places, isRunning: Number.isNaN(options.nowMs) };
  const decoded = read.root === undefined ? read : { ...read, root: readFreeMaps(read.root, parseContext) };
  const positionOf = (path: string): Position | undefined => {
    if (path === "") return decoded.positionOf(0);
    const found = decoded.places.get(path);
    return found === undefined ? undefined : decoded.positionOf(found.key ?? found.value);
  };
  if (decoded.root === undefined) {
    const placed = withPastedCauses(toPositionedFindings(decoded, decoded.problems, options.file), text);
    return { ...capFindings(placed), positionOf };
  }
  const checked = checkShape(documentSchema, decoded.root, decoded.places);
  const templates = decoded.problems.filter(({ code }) => code === "template").map(({ path }) => formatPath(path));
  const shape = checked.problems.filter(({ path }) => !templates.includes(formatPath(path)));
  const problems = [...decoded.problems, ...findEmptyKeyProblems(decoded.root, options), ...shape];
  const found = checkRules(decoded, problems, checked.value, {
    ...options,
    hasCommentBelow: (path) => hasCommentBelow(text, positionOf(formatPath(path))),
  });
  const all = withPastedCauses(toPositionedFindings(decoded, [...problems, ...found], options.file), text);
  const result = { ...capFindings(all), raw: decoded.root, positionOf };
  if (all.some(({ severity }) => severity === "error")) return result;
  return { ...result, document: applyDefaults(checked.value as DocumentInput) };
}

/**
 * Reports keys without a value. An already applied document is exempt, because it keeps the meaning that it had when it
 * was stored.
 */
const findEmptyKeyProblems = (root: unknown, { nowMs }: ParseOptions): readonly PlacedProblem[] =>
  Number.isNaN(nowMs)
    ? []
    : findValueless(documentSchema, root).map(({ path, name, is }) => ({
        ...decodeSays.valueless(name, is),
        path,
      }));

function checkRules(
  decoded: Decoded,
  problems: readonly PlacedProblem[],
  value: unknown,
  options: ParseOptions & Pick<RuleContext, "hasCommentBelow">,
): readonly PlacedProblem[] {
  const errors = problems.filter(({ code }) => CODES[code].severity === "error").map(({ path }) => path);
  const found: PlacedProblem[] = [];
  const offsetOf = (path: Path): number => decoded.places.get(formatPath(path))?.value ?? -1;
  const context: RuleContext = {
    draft: removeInvalidValues(value, errors) as DocumentDraft,
    nowMs: options.nowMs,
    isRunning: Number.isNaN(options.nowMs),
    ...(options.k0sVersions === undefined ? {} : { k0sVersions: options.k0sVersions }),
    given: (path) => getAt(value, path) !== undefined,
    isNull: (path) => getAt(decoded.root, path) === null,
    isBlank: (path) =>
      getAt(decoded.root, path) === null && (decoded.places.get(formatPath(path))?.source ?? "") === "",
    commentAt: (path) => decoded.places.get(formatPath(path))?.comment ?? "",
    hasCommentBelow: options.hasCommentBelow,
    isSound: createValidityCheck(errors),
    later: (a, b) => (offsetOf(b) >= offsetOf(a) ? b : a),
    isPlain: (path) => decoded.places.get(formatPath(path))?.isPlain === true,
    report: (path, problem) => found.push({ ...problem, path }),
  };
  for (const rule of RULES) rule(context);
  return found;
}

/**
 * Returns a function that tells whether a path, its ancestors and its descendants are all free of errors. Errors at the
 * root are ignored, because they would affect every field.
 */
function createValidityCheck(errors: readonly Path[]): (path: Path) => boolean {
  const key = (path: Path): string => JSON.stringify(path);
  const prefixes = (path: Path): readonly string[] => path.map((_, index) => key(path.slice(0, index + 1)));
  const errorPaths = new Set(errors.filter((path) => path.length > 0).map(key));
  const errorAncestors = new Set(errors.flatMap(prefixes));
  return (path) => !errorAncestors.has(key(path)) && !prefixes(path).some((start) => errorPaths.has(start));
}

/**
 * Returns a copy without the invalid values. An invalid list entry leaves a hole, so that the other indexes do not
 * shift.
 */
function removeInvalidValues(value: unknown, errors: readonly Path[]): unknown {
  if (errors.length === 0) return value;
  const copy: unknown = structuredClone(value);
  for (const path of errors) {
    const parent = getAt(copy, path.slice(0, -1));
    const last = path.at(-1);
    if (typeof parent !== "object" || parent === null || last === undefined) continue;
    if (Array.isArray(parent)) parent[Number(last)] = undefined;
    else Reflect.deleteProperty(parent, last);
  }
  return copy;
}

/** Converts problems to findings with a line and column, deduplicated and in document order. */
function toPositionedFindings(
  decoded: Decoded,
  problems: readonly PlacedProblem[],
  file: string | undefined,
): readonly Finding[] {
  const secrets = problems.length === 0 ? [] : secretTexts(decoded.root);
  const seen = new Set<string>();
  return (
    problems
      .map((found) => ({ found, offset: found.offset ?? offsetFor(decoded, found) }))
      .sort((a, b) => a.offset - b.offset)
      // Deduplicate by the full path, so that two keys whose names are hidden still give two findings.
      .filter(({ found }) => {
        const key = `${found.code}\n${formatPath(found.path)}\n${found.message}`;
        return !seen.has(key) && seen.add(key) !== undefined;
      })
      .map(({ found, offset }): Finding => {
        const { code } = found;
        const message = withoutKnown(found.message, secrets);
        const hint = found.hint === undefined ? undefined : withoutKnown(found.hint, secrets);
        const { severity } = CODES[code];
        const path = formatPath(shownPath(found.path));
        const at = { ...(file === undefined ? {} : { file }), ...decoded.positionOf(offset) };
        return { severity, code, path, message, ...(hint === undefined ? {} : { hint }), ...at };
      })
  );
}

/**
 * Returns the text offset for a problem. An unknown key points at the key, and a missing field points at the map that
 * should contain it.
 */
function offsetFor(decoded: Decoded, { path, code }: PlacedProblem): number {
  for (let length = path.length; length > 0; length--) {
    const found = decoded.places.get(formatPath(path.slice(0, length)));
    if (found === undefined) continue;
    return length < path.length || code === "unknown-key" ? (found.key ?? found.value) : found.value;
  }
  return 0;
}
