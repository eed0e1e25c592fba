/** Defines the metadata that a schema field declares with `.meta({ … })`, in addition to its type and `.default(…)`. */
import * as z from "zod";
import { createWeakCache } from "../../lib/core/memoize.ts";
import { isOptionalSchema } from "./walk.ts";

/** Classifies how a change to a field is handled on a running node. */
export type FieldClass = "safe" | "host" | "guarded" | "spent" | "immutable" | "own-verb";

/** Corium's own field metadata, for which JSON Schema has no keywords. */
export interface DocumentFieldSchemaMeta {
  /**
   * The change class. The diff treats a field with a class as one unit, whatever it contains. Every field must have a
   * class or be inside a field that has one.
   */
  class?: FieldClass | undefined;
  /**
   * The change class for adding or removing an entry of a list that is compared by name, or for adding or removing a
   * whole block.
   */
  entry?: FieldClass;
  /** If set, deleting an entry is reported as a removal, which has its own procedure, instead of as a field change. */
  isRemovable?: true;
  /** If set, order and duplicates in this list are ignored. */
  isSet?: true;
  /** The values that the diff assumes for a block's fields when a parsed document does not have them. */
  assumed?: object;
  /** Converts the written value, or its absence, to the canonical form. Defaults are applied afterwards. */
  normal?: (value: never, document: Readonly<Record<string, unknown>>) => unknown;
  /** `always` marks a secret. `from-readers` marks free-form content that only admins may see. */
  hidden?: "always" | "from-readers";
  /**
   * Marks a free-form map that its consumer (Helm or k0s) parses as YAML 1.1, where `no` is false and `0400` is 256.
   */
  isYaml11?: true;
  /** Marks a field whose absence widens what the document matches or allows, so that it may never be empty or `null`. */
  refusesNull?: true;
  /** If set, an explicit `null` means that the field is absent on purpose, and a rule of its own decides about a blank value. */
  acceptsNull?: true;
  /** Describes the constraint that a value must meet in addition to its type. */
  rule?: string;
}

declare module "zod" {
  interface GlobalMeta extends DocumentFieldSchemaMeta {}
}

export interface FieldMeta extends Readonly<DocumentFieldSchemaMeta> {
  readonly description?: string;
  readonly default?: unknown;
  readonly examples?: readonly unknown[];
}

export const getFieldMeta: (schema: z.core.$ZodType) => FieldMeta = createWeakCache(
  (schema) =>
    ({
      ...(isOptionalSchema(schema) ? getFieldMeta(schema.unwrap()) : {}),
      ...(schema instanceof z.ZodDefault ? { default: schema.def.defaultValue } : {}),
      ...z.globalRegistry.get(schema),
    }) as FieldMeta,
);
