import { nearest } from "./names.ts";
import type { FieldClass, FieldMeta } from "./schema/meta.ts";
import { type Field, FIELDS } from "./schema/table.ts";
import { shapeOf, type Shape } from "./schema/walk.ts";

export interface Explanation {
  /** `wireguard[].peers[].endpoint` */
  readonly pattern: string;
  readonly kind: string;
  readonly description: string;
  readonly isRequired: boolean;
  readonly default?: unknown;
  /** What a value has to be beyond its kind. */
  readonly rule?: string;
  /** Values of the field, each by itself valid. */
  readonly examples: readonly unknown[];
  /** The release that had it first. */
  readonly since: string;
  readonly isSecret: boolean;
  /** The fields directly below it, in the schema's order. */
  readonly fields: readonly { readonly name: string; readonly isRequired: boolean; readonly description: string }[];
  readonly class: FieldClass | undefined;
}

/** The `since` of every field that does not say otherwise. */
const FIRST_RELEASE = "0.1";

/** All of them, as docs/reference has them. */
export const explainAll = (): readonly Explanation[] => FIELDS.map(explanation);

/** `wireguard.peers.endpoint`, with or without brackets and what is in them. A wrong name gives the nearest ones. */
export function explain(field: string): Explanation | { readonly near: readonly string[] } {
  const plain = (pattern: string): string => pattern.replace(/\[[^\]]*\]/g, "");
  const wanted = plain(field.replace(/^corium\./, ""));
  const all = explainAll();
  const found = all.find(({ pattern }) => plain(pattern) === wanted);
  if (found !== undefined) return found;
  const last = (pattern: string): string => plain(pattern).split(".").at(-1) ?? "";
  const endingIn = (name: string | undefined): readonly string[] =>
    all.map(({ pattern }) => pattern).filter((pattern) => last(pattern) === name);
  const near = nearest(
    wanted,
    all.map(({ pattern }) => plain(pattern)),
  );
  const lists = [
    endingIn(last(wanted)),
    near === undefined ? [] : [near],
    endingIn(nearest(last(wanted), [...new Set(all.map(({ pattern }) => last(pattern)))])),
  ];
  return { near: lists.find((list) => list.length > 0) ?? [] };
}

function explanation(field: Field): Explanation {
  const prefix = `${field.pattern}${field.shape.kind === "list" ? "[]" : ""}.`;
  const below = FIELDS.filter(
    ({ pattern }) => pattern.startsWith(prefix) && !pattern.slice(prefix.length).includes("."),
  );
  return {
    pattern: field.pattern,
    kind: kindOf(field.shape),
    description: describe(field),
    isRequired: field.isRequired,
    ...(field.default === undefined ? {} : { default: field.default }),
    ...(field.rule === undefined ? {} : { rule: field.rule }),
    examples: field.examples ?? [],
    since: field.since ?? FIRST_RELEASE,
    isSecret: field.hidden === "always",
    fields: below.map(({ pattern, isRequired, ...meta }) => ({
      name: pattern.slice(prefix.length),
      isRequired,
      description: describe(meta),
    })),
    class: field.class,
  };
}

/** With what keeps it from being carried out. */
export const describe = ({ description = "", notYet }: Pick<FieldMeta, "description" | "notYet">): string =>
  notYet === undefined ? description : `${description} Not yet: ${notYet}.`;

function kindOf(shape: Shape): string {
  switch (shape.kind) {
    case "map":
      return "map";
    case "record":
      return shape.isFree ? "map of anything" : "map of text";
    case "list":
      return `list of ${kindOf(shapeOf(shape.item))}`;
    case "choice":
      return shape.options.map((option) => kindOf(shapeOf(option))).join(" or ");
    case "enum":
      return shape.values.join(", ");
    case "number":
      return "whole number";
    case "text":
    case "boolean":
    case "anything":
      return shape.kind;
    default:
      return shape satisfies never;
  }
}
