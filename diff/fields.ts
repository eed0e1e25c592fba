/**
 * Compares two documents field by field along the schema, and reports each change, addition or removal at its most
 * specific path.
 */
import type * as z from "zod";
import { type FieldClass, getFieldMeta } from "../config/schema/meta.ts";
import { documentSchema } from "../config/schema/root.ts";
import { findDocumentFieldPatterns } from "../config/schema/table.ts";
import { getSchemaShape } from "../config/schema/walk.ts";
import { canonicalJson, isSameJson } from "../lib/core/canonical-json.ts";

export interface RawFieldChange {
  readonly path: string;
  readonly class: FieldClass;
  /** The last segment of the path. */
  readonly name: string;
  readonly old?: unknown;
  readonly new?: unknown;
}

/** An add-on, manifest stack or manifest file that the proposed document no longer has. */
export interface RemovedListEntry {
  readonly list: "addons" | "manifests" | "files";
  readonly path: string;
  readonly name: string;
  readonly entry: unknown;
}

export interface DocumentFieldChanges {
  readonly changes: readonly RawFieldChange[];
  readonly gone: readonly RemovedListEntry[];
}

type PlainObject = Readonly<Record<string, unknown>>;

const UNORDERED_LIST_PATHS = findDocumentFieldPatterns(({ isSet }) => isSet === true);

/**
 * Normalizes a field's value for comparison: lists whose order has no meaning are sorted and deduplicated, at any
 * depth. Only comparisons use the result. Files are rendered in the written order, as earlier releases rendered them.
 */
export const normalizeFieldValue = (path: string, value: unknown): unknown =>
  sortUnorderedLists(path.replace(/\[[^\]]*\]/g, "[]"), value);

function sortUnorderedLists(pattern: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (!UNORDERED_LIST_PATHS.some((list) => list.startsWith(pattern))) return value;
  if (!Array.isArray(value)) {
    const fields = Object.entries(value);
    return Object.fromEntries(fields.map(([key, field]) => [key, sortUnorderedLists(`${pattern}.${key}`, field)]));
  }
  const items = value.map((item: unknown) => sortUnorderedLists(`${pattern}[]`, item));
  if (!UNORDERED_LIST_PATHS.includes(pattern)) return items;
  const distinct = new Map(items.map((item) => [canonicalJson(item), item]));
  return [...distinct].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, item]) => item);
}

/** Returns true if two values of a field differ at most in the order of lists whose order has no meaning. */
export const isSameFieldValue = (path: string, a: unknown, b: unknown): boolean =>
  isSameJson(normalizeFieldValue(path, a), normalizeFieldValue(path, b));

/** Returns true for values that count as absent: undefined, null, false, and an empty map or list. */
const isEmptyValue = (value: unknown): boolean =>
  value === undefined ||
  value === null ||
  value === false ||
  (typeof value === "object" && Object.keys(value).length === 0);

const asBlock = (value: unknown): PlainObject =>
  typeof value === "object" && value !== null && !Array.isArray(value) ? (value as PlainObject) : {};

const entriesByName = (entries: unknown): Map<string, PlainObject> =>
  new Map(
    (Array.isArray(entries) ? entries : []).map((entry: unknown) => [
      String(asBlock(entry)["name"] ?? asBlock(entry)["host"]),
      asBlock(entry),
    ]),
  );

export function diffFields(running: object, proposal: object): DocumentFieldChanges {
  const changes: RawFieldChange[] = [];
  const gone: RemovedListEntry[] = [];

  /**
   * Collects the changes under a path. `blockClass` is the class of the enclosing block if that block was added or
   * removed.
   */
  function compare(path: string, schema: z.core.$ZodType, old: unknown, next: unknown, blockClass?: FieldClass): void {
    const [meta, shape] = [getFieldMeta(schema), getSchemaShape(schema)];
    const name = path.slice(path.lastIndexOf(".") + 1);
    if (meta.class !== undefined) {
      // For a boolean that defaults to true, false is not the same as absent.
      const isEqual = meta.default === true ? isSameJson : isSameOrBothEmpty;
      if (isEqual(normalizeFieldValue(path, old), normalizeFieldValue(path, next))) return;
      const sides = { ...(old === undefined ? {} : { old }), ...(next === undefined ? {} : { new: next }) };
      changes.push({ path, class: blockClass ?? meta.class, name, ...sides });
    } else if (shape.kind === "map") {
      const filled = (block: unknown): PlainObject => ({ ...meta.assumed, ...asBlock(block) });
      const entry = old === undefined || next === undefined ? meta.entry : undefined;
      for (const [key, field] of Object.entries(shape.fields)) {
        compare(path === "" ? key : `${path}.${key}`, field, filled(old)[key], filled(next)[key], entry);
      }
    } else if (shape.kind === "list" && meta.entry !== undefined) {
      const [before, after] = [entriesByName(old), entriesByName(next)];
      for (const [key, entry] of before) {
        const at = `${path}[${key}]`;
        if (after.has(key)) compare(at, shape.item, entry, after.get(key));
        else if (meta.isRemovable === true)
          gone.push({ list: name as RemovedListEntry["list"], path: at, name: key, entry });
        else changes.push({ path: at, class: meta.entry, name, old: entry });
      }
      for (const [key, entry] of after) {
        if (!before.has(key)) changes.push({ path: `${path}[${key}]`, class: meta.entry, name, new: entry });
      }
    }
  }

  compare("", documentSchema, running, proposal);
  return { changes: changes.toSorted((a, b) => (a.path < b.path ? -1 : 1)), gone };
}

const isSameOrBothEmpty = (a: unknown, b: unknown): boolean => (isEmptyValue(a) && isEmptyValue(b)) || isSameJson(a, b);
