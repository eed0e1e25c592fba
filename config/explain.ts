import { nearest } from "./names.ts";
import type { FieldClass, FieldMeta } from "./schema/meta.ts";
import { type Field, FIELDS } from "./schema/table.ts";
import { shapeOf, type Shape } from "./schema/walk.ts";

export interface Explanation {
  /** The field's path pattern, such as `wireguard[].peers[].endpoint`. */
  readonly pattern: string;
  readonly kind: string;
  readonly description: string;
  readonly isRequired: boolean;
  readonly default?: unknown;
  /** The constraint that a value must meet in addition to its type. */
  readonly rule?: string;
  /** Example values, each valid on its own. */
  readonly examples: readonly unknown[];
  /** The release that introduced the field. */
  readonly since: string;
  readonly isSecret: boolean;
  /** The field's direct children, in schema order. */
  readonly fields: readonly { readonly name: string; readonly isRequired: boolean; readonly description: string }[];
  readonly class: FieldClass | undefined;
}

/** The default `since` for fields that do not specify one. */
const FIRST_RELEASE = "0.1";

/** Returns the documentation of every document field, as shown in docs/reference. */
export const explainAll = (): readonly Explanation[] => FIELDS.map(documentField);

/**
 * Looks up a field's documentation by a path such as `wireguard.peers.endpoint`; brackets and their contents are
 * ignored. For an unknown path, returns the closest matches.
 */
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

function documentField(field: Field): Explanation {
  const prefix = `${field.pattern}${field.shape.kind === "list" ? "[]" : ""}.`;
  const childFields = FIELDS.filter(
    ({ pattern }) => pattern.startsWith(prefix) && !pattern.slice(prefix.length).includes("."),
  );
  return {
    pattern: field.pattern,
    kind: describeKind(field.shape),
    description: describe(field),
    isRequired: field.isRequired,
    ...(field.default === undefined ? {} : { default: field.default }),
    ...(field.rule === undefined ? {} : { rule: field.rule }),
    examples: field.examples ?? [],
    since: field.since ?? FIRST_RELEASE,
    isSecret: field.hidden === "always",
    fields: childFields.map(({ pattern, isRequired, ...meta }) => ({
      name: pattern.slice(prefix.length),
      isRequired,
      description: describe(meta),
    })),
    class: field.class,
  };
}

/** Returns a field's description, followed by a note if the field is not implemented yet. */
export const describe = ({ description = "", notYet }: Pick<FieldMeta, "description" | "notYet">): string =>
  notYet === undefined ? description : `${description} Not yet: ${notYet}.`;

function describeKind(shape: Shape): string {
  switch (shape.kind) {
    case "map":
      return "map";
    case "record":
      return shape.isFree ? "map of anything" : "map of text";
    case "list":
      return `list of ${describeKind(shapeOf(shape.item))}`;
    case "choice":
      return shape.options.map((option) => describeKind(shapeOf(option))).join(" or ");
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
