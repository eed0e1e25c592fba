import type { Finding } from "../lib/core/finding.ts";
import { createRecentValuesCache, createWeakCache } from "../lib/core/memoize.ts";
import { limitFindings } from "./findings/limit-findings.ts";
import { withDocumentDefaults } from "./defaults.ts";
import type { Document } from "./document.ts";
import { collectSecretValues, maskKnownSecrets } from "./secrets/known-secrets.ts";
import { withForeignFormHint } from "./findings/foreign-forms.ts";
import { reparseFreeFormAsYaml11 } from "./yaml/free-form-maps.ts";
import { getProblemSeverity } from "./messages/codes.ts";
import { hasCommentBelow, addPasteArtifactHints } from "./findings/paste-artifacts.ts";
import { formatDocumentPath, getValueAtPath, type DocumentFieldPath } from "./path.ts";
import { VALIDATION_RULES } from "./rules/all.ts";
import type { ValidationRuleContext } from "./rules/rule.ts";
import { documentSchema, type PartiallyValidDocument, type DocumentBeforeDefaults } from "./schema/root.ts";
import { declinesVolumeBackups } from "./schema/volume-coverage.ts";
import { findEmptyKeyProblem, findKeysWithoutValue, hasCounterpart } from "./schema/empty-keys.ts";
import { validateAgainstSchema } from "./findings/shape.ts";
import { findSplitKernelArgs } from "./kernel/split-kernel-args.ts";
import { maskSecretKeysInPath } from "./findings/displayed-keys.ts";
import { explainEncryptedFile } from "./secrets/unfilled-secret.ts";
import { explainWrappedText } from "./sources/user-data.ts";
import {
  decodeYamlDocument,
  MAX_CACHED_CHARS,
  type DecodedYaml,
  type DocumentProblem,
  type TextPosition,
} from "./yaml/yaml.ts";
import { type InheritedSettings, withInheritedOrDefaultSettings } from "./inherited.ts";

export interface ParseDocumentOptions {
  /** The file name to show in findings. */
  readonly file?: string;
  /**
   * The current time, used to check certificate validity. Pass `NOW_MS_FOR_APPLIED_DOCUMENT` for a document that the node
   * already runs.
   */
  readonly nowMs: number;
  /** Accepts an operator CA that is not valid yet. Set it only if first boot will wait for that CA's start date. */
  readonly allowsFutureCa?: boolean;
  /** The k0s versions that this release supports. If omitted, there is no warning about an unlisted version. */
  readonly k0sVersions?: readonly string[];
  /** The old defaults that a cluster from before 0.3 keeps. They apply to fields that the document leaves out. */
  readonly inherited?: InheritedSettings | undefined;
}

export interface ParsedDocument {
  /** Up to a hundred errors and warnings, in document order. They never contain any part of a secret. */
  readonly findings: readonly Finding[];
  /** The number of findings that were left out because of the limit. */
  readonly omitted: number;
  /** The document with defaults applied. It is present if and only if there are no errors. */
  readonly document?: Document;
  /** The same document without defaults and inherited values. */
  readonly written?: DocumentBeforeDefaults;
  /** The configuration as plain data, before nulls are dropped. It is present whenever the YAML could be parsed. */
  readonly raw?: unknown;
  /**
   * Returns the position of a path's key or list entry. An empty path gives the start of the document, and a path that
   * is not set gives undefined.
   */
  readonly positionOf: (path: string) => TextPosition | undefined;
}

/**
 * Pass this as `nowMs` to parse a document that the node already runs. It skips the checks that must not stop a running
 * node: certificate expiry, a clock that went backwards, and rules added in later releases.
 */
export const NOW_MS_FOR_APPLIED_DOCUMENT = Number.NaN;

const ROOT_KEYS = Object.keys(documentSchema.shape);

/** A node reads the document that it runs for most requests, and cctl reads those of all nodes for each step. */
const recentAppliedDocuments = createRecentValuesCache<ParsedDocument>(MAX_CACHED_CHARS);

/**
 * Parses and validates a document, standalone or inside a cloud-config. It does not access the network, disk or clock.
 * Callers share the result, so they must not change it.
 */
export function parseDocument(text: string, options: ParseDocumentOptions): ParsedDocument {
  const parse = (): ParsedDocument => withVolumeBackupDecision(decodeAndValidate(text, options));
  const isKept = Number.isNaN(options.nowMs) && text.length <= MAX_CACHED_CHARS;
  return isKept ? recentAppliedDocuments(`${JSON.stringify(options)}\n${text}`, parse) : parse();
}

/** Only the text counts as a decision against volume backups, and no value that the node has from elsewhere. */
function withVolumeBackupDecision(parsed: ParsedDocument): ParsedDocument {
  const { document, raw } = parsed;
  if (document?.volumes === undefined || !declinesVolumeBackups(raw)) return parsed;
  return { ...parsed, document: { ...document, declinesVolumeBackups: true } };
}

interface CheckedShape {
  readonly decoded: DecodedYaml;
  readonly problems: readonly DocumentProblem[];
  readonly value?: unknown;
}

/** Runs the checks that depend only on the text. */
function checkShape(read: DecodedYaml, isRunning: boolean): CheckedShape {
  if (read.root === undefined) return { decoded: read, problems: read.problems };
  const decoded = { ...read, root: reparseFreeFormAsYaml11(read.root, { places: read.places, isRunning }) };
  const checked = validateAgainstSchema(documentSchema, decoded.root, decoded.places);
  const templates = decoded.problems
    .filter(({ code }) => code === "template")
    .map(({ path }) => formatDocumentPath(path));
  const problems = [
    ...decoded.problems,
    // An already applied document keeps the meaning that it had when it was stored.
    ...(isRunning ? [] : findEmptyKeyProblems(decoded)),
    ...findSplitKernelArgs(decoded),
    ...checked.problems.filter(({ path }) => !templates.includes(formatDocumentPath(path))),
  ];
  return { decoded, problems, value: checked.value };
}

/** A new document is validated several times, each time with a later clock, which only the rules read. */
const checkNewShape = createWeakCache((read: DecodedYaml) => checkShape(read, false));

function decodeAndValidate(text: string, options: ParseDocumentOptions): ParsedDocument {
  const read = decodeYamlDocument(text, ROOT_KEYS);
  const { decoded, problems, value } = Number.isNaN(options.nowMs) ? checkShape(read, true) : checkNewShape(read);
  const positionOf = (path: string): TextPosition | undefined => {
    if (path === "") return decoded.positionOf(0);
    const found = decoded.places.get(path);
    return found === undefined ? undefined : decoded.positionOf(found.key ?? found.value);
  };
  if (decoded.root === undefined) {
    const causes = explainWrappedText(text) ?? decoded.problems;
    const placed = addPasteArtifactHints(toPositionedFindings(decoded, causes, options), text);
    return { ...limitFindings(explainEncryptedFile(placed, text)), positionOf };
  }
  const found = checkRules(decoded, problems, value, {
    ...options,
    hasCommentBelow: (path) => hasCommentBelow(text, positionOf(formatDocumentPath(path))),
  });
  const reported = dropSupersededWarnings([...problems, ...found]);
  const all = addPasteArtifactHints(toPositionedFindings(decoded, reported, options), text);
  const result = { ...limitFindings(explainEncryptedFile(all, text)), raw: decoded.root, positionOf };
  if (all.some(({ severity }) => severity === "error")) return result;
  const written = value as DocumentBeforeDefaults;
  // Validation drops a null, which for the firewall means that it is off.
  const turnedOff = decoded.root["firewall"] === null && { firewall: { enabled: false } };
  const document = withDocumentDefaults(
    withInheritedOrDefaultSettings(written, { ...options.inherited, ...turnedOff }),
  );
  return { ...result, document, written };
}

function findEmptyKeyProblems(decoded: DecodedYaml): readonly DocumentProblem[] {
  return findKeysWithoutValue(documentSchema, decoded.root).flatMap(({ path, ...key }) => {
    const facts = { isBlank: isBlank(decoded, path), losesNothing: hasCounterpart(decoded.root, path) };
    const found = findEmptyKeyProblem(key, facts);
    return found === undefined ? [] : { ...found, path };
  });
}

export const isBlank = ({ root, places }: DecodedYaml, path: DocumentFieldPath): boolean =>
  getValueAtPath(root, path) === null && (places.get(formatDocumentPath(path))?.source ?? "") === "";

/** Drops the finding about a missing or unfilled value, if there is another error at, above or below its key. */
function dropSupersededWarnings(problems: readonly DocumentProblem[]): readonly DocumentProblem[] {
  const isValidAt = createValidityCheck(listErrorPaths(problems));
  return problems.filter(({ code, path }) => (code !== "no-value" && code !== "unfilled-value") || isValidAt(path));
}

/** Lists the values that no rule can read. One that a running node may have is not among them. */
const listErrorPaths = (problems: readonly DocumentProblem[]): readonly DocumentFieldPath[] =>
  problems.filter((found) => getProblemSeverity(found, true) === "error").map(({ path }) => path);

function checkRules(
  decoded: DecodedYaml,
  problems: readonly DocumentProblem[],
  value: unknown,
  options: ParseDocumentOptions & Pick<ValidationRuleContext, "hasCommentBelow">,
): readonly DocumentProblem[] {
  const errors = listErrorPaths(problems);
  const found: DocumentProblem[] = [];
  const offsetOf = (path: DocumentFieldPath): number => decoded.places.get(formatDocumentPath(path))?.value ?? -1;
  const context: ValidationRuleContext = {
    draft: removeInvalidValues(value, errors) as PartiallyValidDocument,
    nowMs: options.nowMs,
    allowsFutureCa: options.allowsFutureCa === true,
    isRunning: Number.isNaN(options.nowMs),
    ...(options.k0sVersions === undefined ? {} : { k0sVersions: options.k0sVersions }),
    given: (path) => getValueAtPath(value, path) !== undefined,
    isNull: (path) => getValueAtPath(decoded.root, path) === null,
    isBlank: (path) => isBlank(decoded, path),
    commentAt: (path) => decoded.places.get(formatDocumentPath(path))?.comment ?? "",
    hasCommentBelow: options.hasCommentBelow,
    isValidAt: createValidityCheck(errors),
    later: (a, b) => (offsetOf(b) >= offsetOf(a) ? b : a),
    isPlain: (path) => decoded.places.get(formatDocumentPath(path))?.isPlain === true,
    report: (path, problem, offsetInValue) =>
      found.push({ ...problem, path, ...(offsetInValue === undefined ? {} : { offsetInValue }) }),
  };
  for (const rule of VALIDATION_RULES) rule(context);
  return found.map((problem) => withForeignFormHint(problem, documentSchema, value));
}

/**
 * Returns a function that tells whether a path, its ancestors and its descendants are all free of errors. Errors at the
 * root are ignored, because they would affect every field.
 */
function createValidityCheck(errors: readonly DocumentFieldPath[]): (path: DocumentFieldPath) => boolean {
  const key = (path: DocumentFieldPath): string => JSON.stringify(path);
  const prefixes = (path: DocumentFieldPath): readonly string[] =>
    path.map((_, index) => key(path.slice(0, index + 1)));
  const errorPaths = new Set(errors.filter((path) => path.length > 0).map(key));
  const errorAncestors = new Set(errors.flatMap(prefixes));
  return (path) => !errorAncestors.has(key(path)) && !prefixes(path).some((start) => errorPaths.has(start));
}

/**
 * Returns a copy without the invalid values. An invalid list entry leaves a hole, so that the other indexes do not
 * shift.
 */
function removeInvalidValues(value: unknown, errors: readonly DocumentFieldPath[]): unknown {
  if (errors.length === 0) return value;
  const copy: unknown = structuredClone(value);
  for (const path of errors) {
    const parent = getValueAtPath(copy, path.slice(0, -1));
    const last = path.at(-1);
    if (typeof parent !== "object" || parent === null || last === undefined) continue;
    if (Array.isArray(parent)) parent[Number(last)] = undefined;
    else Reflect.deleteProperty(parent, last);
  }
  return copy;
}

/** Converts problems to findings with a line and column, deduplicated and in document order. */
function toPositionedFindings(
  decoded: DecodedYaml,
  problems: readonly DocumentProblem[],
  { file, nowMs }: ParseDocumentOptions,
): readonly Finding[] {
  const secrets = problems.length === 0 ? [] : collectSecretValues(decoded.root);
  const seen = new Set<string>();
  return (
    problems
      .map((found) => ({ found, offset: locateProblem(decoded, found) }))
      .sort((a, b) => a.offset - b.offset)
      // Deduplicate by the full path, so that two keys whose names are hidden still give two findings.
      .filter(({ found }) => {
        const key = `${found.code}\n${formatDocumentPath(found.path)}\n${found.message}`;
        return !seen.has(key) && seen.add(key) !== undefined;
      })
      .map(({ found, offset }): Finding => {
        const { code } = found;
        const message = maskKnownSecrets(found.message, secrets);
        const hint = found.hint === undefined ? undefined : maskKnownSecrets(found.hint, secrets);
        const severity = getProblemSeverity(found, Number.isNaN(nowMs));
        const path = formatDocumentPath(maskSecretKeysInPath(found.path));
        const at = { ...(file === undefined ? {} : { file }), ...decoded.positionOf(offset) };
        return { severity, code, path, message, ...(hint === undefined ? {} : { hint }), ...at };
      })
  );
}

type ProblemPlace = Pick<DocumentProblem, "path" | "offset" | "offsetInValue"> & { readonly code: string };

/** Returns the text offset at which a problem is reported. */
export const locateProblem = (decoded: DecodedYaml, found: ProblemPlace): number =>
  found.offset ?? offsetInBlock(decoded, found) ?? offsetFor(decoded, found);

/** Returns the text offset for a problem inside a literal block. Other kinds of string do not keep their lines. */
function offsetInBlock(decoded: DecodedYaml, { path, offsetInValue }: ProblemPlace): number | undefined {
  const place = decoded.places.get(formatDocumentPath(path));
  if (offsetInValue === undefined || place?.isLiteralBlock !== true || place.source === undefined) return undefined;
  const { source, value } = place;
  const line = decoded.positionOf(value).line + source.slice(0, offsetInValue).split("\n").length;
  const [start, nextStart] = [decoded.lineStarts[line - 1], decoded.lineStarts[line]];
  if (start === undefined || nextStart === undefined) return start;
  // Counting back from the end of the line makes the block's indentation irrelevant.
  const lineEnd = source.indexOf("\n", offsetInValue);
  return Math.max(start, nextStart - 1 - ((lineEnd < 0 ? source.length : lineEnd) - offsetInValue));
}

/**
 * Returns the text offset for a problem. An unknown key points at the key, and a missing field points at the map that
 * should contain it.
 */
function offsetFor(decoded: DecodedYaml, { path, code }: ProblemPlace): number {
  for (let length = path.length; length > 0; length--) {
    const found = decoded.places.get(formatDocumentPath(path.slice(0, length)));
    if (found === undefined) continue;
    return length < path.length || code === "unknown-key" ? (found.key ?? found.value) : found.value;
  }
  return 0;
}
