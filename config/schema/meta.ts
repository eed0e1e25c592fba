/** What a field says of itself in `.meta({ … })`, beside its schema and its `.default(…)`. */
import * as z from "zod";
import { isWrapped, oncePerSchema } from "./walk.ts";

/** What becomes of a change on a node in service. */
export type FieldClass = "safe" | "host" | "guarded" | "spent" | "immutable" | "own-verb";

/** A key without a value is refused where the document would reach further without it, told where something is only lost. */
export type Valueless = "refused" | "told";

/** The keywords that JSON Schema does not have. */
export interface OwnMeta {
  /** Makes it one field to the diff, whatever is inside. Every field has one, or lies in one that has. */
  class?: FieldClass | undefined;
  /** On a list that is compared by names: the class of an entry that came or went. On a block: the same for all of it. */
  entry?: FieldClass;
  /** An entry that is gone is a removal, which has its own way, and no change of a field. */
  isRemovable?: true;
  /** Neither order nor repetition in this list means anything. */
  isSet?: true;
  /** What the diff takes a block's fields for where a parsed document lacks them. */
  assumed?: object;
  /** Turns the written value, or its absence, into the one form that is read; defaults come after. */
  normal?: (value: never, document: Readonly<Record<string, unknown>>) => unknown;
  /** A secret is hidden always; what may hold anything is shown to admins only. */
  hidden?: "always" | "from-readers";
  /** A free map whose reader (Helm, k0s) takes it as YAML 1.1: `no` is false, `0400` is 256. */
  isYaml11?: true;
  /** Without it, a key that has no value is as good as absent. */
  valueless?: Valueless;
  /** What a value has to be beyond its kind. */
  rule?: string;
  /** The release that had it first. */
  since?: string;
  /** Why nothing comes of it in this release; `validate` warns with these words. */
  notYet?: string;
}

declare module "zod" {
  interface GlobalMeta extends OwnMeta {}
}

export interface FieldMeta extends Readonly<OwnMeta> {
  readonly description?: string;
  readonly default?: unknown;
  readonly examples?: readonly unknown[];
}

export const metaOf: (schema: z.core.$ZodType) => FieldMeta = oncePerSchema(
  (schema) =>
    ({
      ...(isWrapped(schema) ? metaOf(schema.unwrap()) : {}),
      ...(schema instanceof z.ZodDefault ? { default: schema.def.defaultValue } : {}),
      ...z.globalRegistry.get(schema),
    }) as FieldMeta,
);
