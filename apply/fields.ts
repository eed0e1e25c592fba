/** Two documents, field by field along the schema: what changed, came or went, each as the smallest thing. */
import type * as z from "zod";
import { type FieldClass, metaOf } from "../config/schema/meta.ts";
import { documentSchema } from "../config/schema/root.ts";
import { patternsWhere } from "../config/schema/table.ts";
import { shapeOf } from "../config/schema/walk.ts";
import { canonicalJson, isSame } from "./canonical.ts";

export interface Change {
  readonly path: string;
  readonly class: FieldClass;
  /** The last name of the path. */
  readonly name: string;
  readonly old?: unknown;
  readonly new?: unknown;
}

/** An entry of a removable list that is gone. */
export interface Gone {
  readonly list: "addons" | "manifests" | "files";
  readonly path: string;
  readonly name: string;
  readonly entry: unknown;
}

export interface FieldDiff {
  readonly changes: readonly Change[];
  readonly gone: readonly Gone[];
}

type Plain = Readonly<Record<string, unknown>>;

const SETS = patternsWhere(({ isSet }) => isSet === true);

/** What is compared of the value at a path: the same for all ways to say the same. What is in order already stays as it is. */
export function meaningAt(path: string, value: unknown): unknown {
  if (!Array.isArray(value) || !SETS.includes(path.replace(/\[[^\]]*\]/g, "[]"))) return value;
  const items = new Map(value.map((item: unknown) => [canonicalJson(item), item]));
  return [...items].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, item]) => item);
}

/** Absent, for each of these: an empty map or list, a switch that is off, what is nobody's choice. */
const isNothing = (value: unknown): boolean =>
  value === undefined ||
  value === null ||
  value === false ||
  (typeof value === "object" && Object.keys(value).length === 0);

const asBlock = (value: unknown): Plain =>
  typeof value === "object" && value !== null && !Array.isArray(value) ? (value as Plain) : {};

const namesOf = (entries: unknown): Map<string, Plain> =>
  new Map(
    (Array.isArray(entries) ? entries : []).map((entry: unknown) => [
      String(asBlock(entry)["name"] ?? asBlock(entry)["host"]),
      asBlock(entry),
    ]),
  );

export function diffFields(running: object, proposal: object): FieldDiff {
  const changes: Change[] = [];
  const gone: Gone[] = [];

  /** `whole`: the class of the block around it, when that came or went. */
  function compare(path: string, schema: z.core.$ZodType, old: unknown, next: unknown, whole?: FieldClass): void {
    const [meta, shape] = [metaOf(schema), shapeOf(schema)];
    const name = path.slice(path.lastIndexOf(".") + 1);
    if (meta.class !== undefined) {
      // A switch that is on by default says something when it is off.
      const isEqual = meta.default === true ? isSame : isSameOrNothing;
      if (isEqual(meaningAt(path, old), meaningAt(path, next))) return;
      const sides = { ...(old === undefined ? {} : { old }), ...(next === undefined ? {} : { new: next }) };
      changes.push({ path, class: whole ?? meta.class, name, ...sides });
    } else if (shape.kind === "map") {
      const filled = (block: unknown): Plain => ({ ...meta.assumed, ...asBlock(block) });
      const entry = old === undefined || next === undefined ? meta.entry : undefined;
      for (const [key, field] of Object.entries(shape.fields)) {
        compare(path === "" ? key : `${path}.${key}`, field, filled(old)[key], filled(next)[key], entry);
      }
    } else if (shape.kind === "list" && meta.entry !== undefined) {
      const [before, after] = [namesOf(old), namesOf(next)];
      for (const [key, entry] of before) {
        const at = `${path}[${key}]`;
        if (after.has(key)) compare(at, shape.item, entry, after.get(key));
        else if (meta.isRemovable === true) gone.push({ list: name as Gone["list"], path: at, name: key, entry });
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

const isSameOrNothing = (a: unknown, b: unknown): boolean => (isNothing(a) && isNothing(b)) || isSame(a, b);
