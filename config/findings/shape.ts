/** Validates a value against a zod schema and converts zod's issues into Corium's own messages. */
import type * as z from "zod";
import { withForeignFormHint } from "./foreign-forms.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { quoteUserText } from "../messages/codes.ts";
import { scheduleHints } from "../messages/calendar.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { valueTypeHints, valueTypeNames } from "../messages/kinds.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { findFieldBySynonym } from "./field-synonyms.ts";
import { findClosestWord } from "../values/names.ts";
import { formatDocumentPath, getValueAtPath, isSecretFieldPath, type DocumentFieldPath } from "../path.ts";
import { isYamlKeySafeToPrint } from "./displayed-keys.ts";
import {
  dropNulls,
  selectUnionBranch,
  findSchemaShapeAtPath,
  getSchemaShape,
  type SchemaShape,
} from "../schema/walk.ts";
import type { YamlValueLocation, DocumentProblem } from "../yaml/yaml.ts";

export interface SchemaCheckResult {
  readonly problems: readonly DocumentProblem[];
  /** The input with nulls removed. It may be invalid wherever a problem was reported. */
  readonly value: unknown;
}

export function validateAgainstSchema(
  schema: z.ZodType,
  root: unknown,
  places: ReadonlyMap<string, YamlValueLocation>,
): SchemaCheckResult {
  const value = dropNulls(schema, root);
  // Without `jitless`, zod compiles a parser for each map in the schema, which costs more time than it saves here.
  const result = schema.safeParse(value, { jitless: true });
  const context: Context = { schema, root, value, places };
  const problems = (result.error?.issues ?? [])
    .flatMap((issue) => convertIssue(context, issue, []))
    .map((problem) => withForeignFormHint(problem, schema, value));
  return { problems: [...problems, ...checkNumberForms(context, schema, value, [])], value };
}

interface Context {
  readonly schema: z.ZodType;
  /** The original input, including nulls. */
  readonly root: unknown;
  readonly value: unknown;
  readonly places: ReadonlyMap<string, YamlValueLocation>;
}

function convertIssue(context: Context, issue: z.core.$ZodIssue, base: DocumentFieldPath): readonly DocumentProblem[] {
  const path: DocumentFieldPath = [
    ...base,
    ...issue.path.map((part) => (typeof part === "symbol" ? String(part) : part)),
  ];
  if (issue.code === "unrecognized_keys") {
    return issue.keys.map((key) => ({ ...unknownKey(context, path, key), path: [...path, key] }));
  }
  const value = getValueAtPath(context.value, path);
  if (issue.code === "invalid_union") {
    const index = branchIndex(context, path, value);
    const branch = issue.errors[index];
    if (branch !== undefined) return branch.flatMap((inner) => convertIssue(context, inner as z.core.$ZodIssue, path));
  }
  if (issue.code === "custom") {
    const found = issue.params?.["problem"] as ValidationProblem | undefined;
    return [{ ...(found ?? { code: "value", message: issue.message }), path }];
  }
  const name = path.at(-1);
  if (value === undefined && typeof name === "string") {
    const isKeyWritten = getValueAtPath(context.root, path) === null;
    return [{ ...(isKeyWritten ? yamlErrorMessages.noValue(name) : yamlErrorMessages.missing(name)), path }];
  }
  return [{ ...describeWrongType(context, path, value), path }];
}

function branchIndex(context: Context, path: DocumentFieldPath, value: unknown): number {
  // Look at the parent's schema, because `findSchemaShapeAtPath` would already have selected a union branch.
  const parent = findSchemaShapeAtPath(context.schema, context.value, path.slice(0, -1));
  const name = path.at(-1);
  const schema =
    parent?.kind === "map" ? parent.fields[name as string] : parent?.kind === "list" ? parent.item : undefined;
  const shape = schema === undefined ? undefined : getSchemaShape(schema);
  if (shape?.kind !== "choice") return -1;
  const chosen = selectUnionBranch(shape, value);
  const expected = chosen.kind;
  const matches = expected === "text" ? typeof value === "string" : expected !== "choice";
  return matches ? shape.options.findIndex((option) => getSchemaShape(option).kind === expected) : -1;
}

function unknownKey(context: Context, path: DocumentFieldPath, key: string): ValidationProblem {
  const shape = findSchemaShapeAtPath(context.schema, context.value, path);
  const known = shape?.kind === "map" ? Object.keys(shape.fields) : [];
  const root = getSchemaShape(context.schema);
  const isRootKey = path.length > 0 && root.kind === "map" && Object.hasOwn(root.fields, key);
  const owner = isRootKey ? undefined : findEmptyParentKey(context, path, key);
  const isK0sKey = (path.length === 0 || path[0] === "k0s") && ["extensions", "spec"].includes(key);
  if (/^(time[-_]?zone|tz)$/i.test(key) || (key === "zone" && ["time", "upgrades", "backup"].includes(path.join("."))))
    return yamlErrorMessages.unknownKey(key, undefined, known, scheduleHints.timeZoneKey);
  const hint = isRootKey
    ? valueTypeHints.topLevel(key)
    : owner !== undefined
      ? valueTypeHints.below(key, owner)
      : isK0sKey
        ? valueTypeHints.ofK0s(key)
        : undefined;
  return yamlErrorMessages.unknownKey(
    isYamlKeySafeToPrint(key, known) ? key : undefined,
    hint === undefined ? (findFieldBySynonym(key, known) ?? findClosestWord(key, known)) : undefined,
    known,
    hint,
  );
}

/**
 * Finds an earlier empty key under which an unknown key was probably meant to be indented, such as `node:` followed by
 * an unindented `name:`.
 */
function findEmptyParentKey(context: Context, path: DocumentFieldPath, key: string): string | undefined {
  const shape = findSchemaShapeAtPath(context.schema, context.value, path);
  const map = getValueAtPath(context.root, path);
  if (shape?.kind !== "map" || typeof map !== "object" || map === null) return undefined;
  const mapEntries = map as Readonly<Record<string, unknown>>;
  // Iterate over the schema's few fields, because the document may have very many keys.
  const owners = Object.entries(shape.fields).flatMap(([name, field]) => {
    if (!Object.hasOwn(mapEntries, name) || mapEntries[name] !== null) return [];
    const below = getSchemaShape(field);
    const fields = below.kind === "list" ? getSchemaShape(below.item) : below;
    return fields.kind === "map" && Object.hasOwn(fields.fields, key) ? [name] : [];
  });
  if (owners.length === 0) return undefined;
  const keys = Object.keys(mapEntries);
  return keys.slice(0, keys.indexOf(key)).findLast((name) => owners.includes(name));
}

function describeWrongType(context: Context, path: DocumentFieldPath, value: unknown): ValidationProblem {
  const shape = findSchemaShapeAtPath(context.schema, context.value, path) ?? { kind: "anything" };
  const place = context.places.get(formatDocumentPath(path));
  const isSecret = isSecretFieldPath(path) || isBesideSecret(path);
  const isContainer = shape.kind === "map" || shape.kind === "list" || shape.kind === "record";
  // Hide a string that appears where a map or list belongs, because it could be a secret.
  const got = describeActualValue(value, isSecret || isContainer, place);
  if (value === null && typeof path.at(-1) === "number")
    return yamlErrorMessages.wrongType(expectedTypeName(shape), got, valueTypeHints.emptyEntry);
  if (shape.kind === "enum") {
    const isRightType = typeof value === typeof shape.values[0];
    if (isRightType && typeof value === "string" && !isSecret) {
      return yamlErrorMessages.notOneOf(
        shape.values,
        quoteUserText(value),
        findClosestWord(value, shape.values.map(String)),
      );
    }
    if (isRightType) return yamlErrorMessages.notOneOf(shape.values, got, undefined);
    const isNumber = typeof shape.values[0] === "number";
    const expected = isNumber ? valueTypeNames.oneOfNumbers(shape.values) : valueTypeNames.oneOfTexts(shape.values);
    const doQuotesHelp = shape.values.some((word) => word === place?.source);
    const hint = isNumber ? numberHint(value, place) : doQuotesHelp ? valueTypeHints.quote : undefined;
    const switchHint = typeof value === "boolean" ? valueTypeHints.notASwitch : undefined;
    return yamlErrorMessages.wrongType(expected, got, hint ?? switchHint);
  }
  const [firstField] = shape.kind === "map" ? Object.keys(shape.fields) : [];
  if (firstField !== undefined && typeof value !== "object") {
    const hint = typeof path.at(-1) === "number" ? valueTypeHints.listEntryFields : valueTypeHints.indentFields;
    return yamlErrorMessages.wrongType(valueTypeNames.map, got, hint(firstField));
  }
  const wrongType = yamlErrorMessages.wrongType(expectedTypeName(shape), got, hintFor(shape, value, place, isSecret));
  const unquotable =
    shape.kind === "text" && !isSecret ? findProblemBeyondQuotes(shape.schema, value, place) : undefined;
  return { ...wrongType, ...(unquotable && { ...unquotable, code: wrongType.code }) };
}

function expectedTypeName(shape: SchemaShape): string {
  if (shape.kind === "choice") return shape.options.map(getSchemaShape).map(expectedTypeName).join(" or ");
  return shape.kind === "enum" ? shape.values.join(" or ") : valueTypeNames[shape.kind];
}

/** Detects `generateKey` and `unlock`, where users easily write the key or passphrase itself by mistake. */
const isBesideSecret = (path: DocumentFieldPath): boolean => ["generateKey", "unlock"].includes(String(path.at(-1)));

function describeActualValue(value: unknown, isSecret: boolean, place: YamlValueLocation | undefined): string {
  if (value === null || value === undefined) return valueTypeNames.nothing;
  if (Array.isArray(value)) return valueTypeNames.list;
  if (typeof value === "object") return valueTypeNames.map;
  const source = typeof value === "string" ? value : (place?.source ?? JSON.stringify(value));
  if (isSecret || source.length > 40 || source.includes("\n")) return valueTypeNames.some(typeof value);
  return typeof value === "string" ? valueTypeNames.theText(value) : valueTypeNames.the(typeof value, source);
}

function hintFor(
  shape: SchemaShape,
  value: unknown,
  place: YamlValueLocation | undefined,
  isSecret: boolean,
): string | undefined {
  switch (shape.kind) {
    case "boolean":
      return booleanHint(value, place);
    case "number":
      return numberHint(value, place);
    case "text":
      return textHint(value, place, isSecret);
    case "list":
      if (typeof value === "object" && value !== null) return valueTypeHints.listEntries;
      return value === null ? undefined : valueTypeHints.list;
    case "map":
    case "record":
      return Array.isArray(value) ? valueTypeHints.noListEntries : valueTypeHints.indent;
    case "choice":
    case "enum":
    case "anything":
      return undefined;
    default:
      return shape satisfies never;
  }
}

function booleanHint(value: unknown, place: YamlValueLocation | undefined): string | undefined {
  if (typeof value !== "string") return undefined;
  const text = value.toLowerCase();
  if (place?.isPlain === false) return text === "true" || text === "false" ? valueTypeHints.unquote : undefined;
  if (["yes", "on", "y"].includes(text)) return valueTypeHints.oldBoolean(true);
  if (["no", "off", "n"].includes(text)) return valueTypeHints.oldBoolean(false);
  return undefined;
}

function numberHint(value: unknown, place: YamlValueLocation | undefined): string | undefined {
  if (typeof value !== "string") return undefined;
  if (/^[+-]?\d+$/.test(value) && place?.isPlain === false) return valueTypeHints.unquote;
  const isOldNumber = /^[+-]?(?:0b[01_]+|[\d_]+(?:_[\d_]*)+|\d+(?::[0-5]?\d)+)$/.test(value);
  return isOldNumber ? valueTypeHints.oldNumber : undefined;
}

/**
 * Suggests quoting a number or boolean. A map in place of a string usually comes from an unquoted colon, as in the
 * comment of an SSH key.
 */
function textHint(value: unknown, place: YamlValueLocation | undefined, isSecret: boolean): string | undefined {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) {
    const { length } = Object.keys(value);
    return length === 0 ? undefined : length === 1 ? valueTypeHints.colonInText : valueTypeHints.blockText;
  }
  if (typeof value !== "number" && typeof value !== "boolean") return undefined;
  return isSecret ? valueTypeHints.quote : valueTypeHints.quoteText(place?.source ?? String(value));
}

/** Returns the field's own problem with a number or boolean that would be refused in quotes too, as in `minSize: 500`. */
function findProblemBeyondQuotes(
  schema: z.ZodString,
  value: unknown,
  place: YamlValueLocation | undefined,
): ValidationProblem | undefined {
  if (typeof value !== "number" && typeof value !== "boolean") return undefined;
  const source = place?.source ?? String(value);
  const [issue] = schema.safeParse(source).error?.issues ?? [];
  const found = issue?.code === "custom" ? (issue.params?.["problem"] as ValidationProblem | undefined) : undefined;
  if (found === undefined) return undefined;
  const isSeconds = found.message === invalidValueMessages.duration().message && schema.safeParse(`${source}s`).success;
  const hint = isSeconds ? valueTypeHints.addUnit(`${source}s`) : valueTypeHints.beyondQuotes(found.hint);
  return { ...found, hint };
}

/** Warns about ambiguous notation in number fields. For example, `012` is 12 here but 10 in YAML 1.1. */
function checkNumberForms(
  context: Context,
  schema: z.core.$ZodType,
  value: unknown,
  path: DocumentFieldPath,
): readonly DocumentProblem[] {
  const shape = selectUnionBranch(getSchemaShape(schema), value);
  if (shape.kind === "map" && typeof value === "object" && value !== null && !Array.isArray(value)) {
    return Object.entries(value).flatMap(([key, item]) => {
      const next = Object.hasOwn(shape.fields, key) ? shape.fields[key] : undefined;
      return next === undefined ? [] : checkNumberForms(context, next, item, [...path, key]);
    });
  }
  if (shape.kind === "list" && Array.isArray(value)) {
    return value.flatMap((item, index) => checkNumberForms(context, shape.item, item, [...path, index]));
  }
  if (typeof value !== "number" || (shape.kind !== "number" && shape.kind !== "enum")) return [];
  const source = context.places.get(formatDocumentPath(path))?.source;
  if (source === undefined || source === String(value) || !Number.isFinite(value)) return [];
  return [{ ...yamlErrorMessages.numberForm(source, value), path }];
}
