import { clusterFileOutlineSchema } from "./cluster/schema.ts";
import { findClosestWord } from "./values/names.ts";
import { type FieldClass, getFieldMeta } from "./schema/meta.ts";
import { type DocumentField, DOCUMENT_FIELDS } from "./schema/table.ts";
import { getSchemaShape, listSchemaFields, type SchemaShape } from "./schema/walk.ts";

export interface FieldDocumentation {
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
  readonly isSecret: boolean;
  /** The field's direct children, in schema order. */
  readonly fields: readonly { readonly name: string; readonly isRequired: boolean; readonly description: string }[];
  readonly class: FieldClass | undefined;
}

/** Returns the documentation of every document field, as shown in docs/reference. */
export const explainAllFields = (): readonly FieldDocumentation[] =>
  DOCUMENT_FIELDS.map((field) => documentField(field, DOCUMENT_FIELDS));

/** Returns the documentation of a cluster file's own fields, without the document fields in its blocks. */
export function explainClusterFileFields(): readonly FieldDocumentation[] {
  const fields = listSchemaFields(clusterFileOutlineSchema).map((field) => ({
    ...getFieldMeta(field.schema),
    ...field,
    shape: field.shape.kind === "record" ? ({ kind: "map", fields: {} } as const) : field.shape,
    class: undefined,
  }));
  return fields.map((field) => documentField(field, fields));
}

/** Matches the start of a path into a block of a cluster file, where the fields are those of a document. */
const BLOCK_PREFIX = /^(?:all|controllers|workers|machines\.document)\./;

/**
 * Looks up a field's documentation by a path such as `wireguard.peers.endpoint`; brackets and their contents are
 * ignored. For an unknown path, returns the closest matches.
 */
export function explainField(field: string): FieldDocumentation | { readonly near: readonly string[] } {
  const plain = (pattern: string): string => pattern.replace(/\[[^\]]*\]/g, "");
  const wanted = plain(field.replace(/^corium\./, "")).replace(BLOCK_PREFIX, "");
  const [documentFields, clusterFields] = [explainAllFields(), explainClusterFileFields()];
  const candidates = BLOCK_PREFIX.test(plain(field)) ? documentFields : [...documentFields, ...clusterFields];
  const found = candidates.find(({ pattern }) => plain(pattern) === wanted);
  if (found !== undefined) return found;
  const all = /^(?:machines?|mesh|hub)\b/.test(wanted) ? clusterFields : documentFields;
  const last = (pattern: string): string => plain(pattern).split(".").at(-1) ?? "";
  const endingIn = (name: string | undefined): readonly string[] =>
    all.map(({ pattern }) => pattern).filter((pattern) => last(pattern) === name);
  const near = findClosestWord(
    wanted,
    all.map(({ pattern }) => plain(pattern)),
  );
  const lists = [
    endingIn(last(wanted)),
    near === undefined ? [] : [near],
    endingIn(findClosestWord(last(wanted), [...new Set(all.map(({ pattern }) => last(pattern)))])),
  ];
  return { near: lists.find((list) => list.length > 0) ?? [] };
}

function documentField(field: DocumentField, fields: readonly DocumentField[]): FieldDocumentation {
  const prefix = `${field.pattern}${field.shape.kind === "list" ? "[]" : ""}.`;
  const childFields = fields.filter(
    ({ pattern }) => pattern.startsWith(prefix) && !pattern.slice(prefix.length).includes("."),
  );
  return {
    pattern: field.pattern,
    kind: describeKind(field.shape),
    description: field.description ?? "",
    isRequired: field.isRequired,
    ...(field.default === undefined ? {} : { default: field.default }),
    ...(field.rule === undefined ? {} : { rule: field.rule }),
    examples: field.examples ?? [],
    isSecret: field.hidden === "always",
    fields: childFields.map(({ pattern, isRequired, ...meta }) => ({
      name: pattern.slice(prefix.length),
      isRequired,
      description: meta.description ?? "",
    })),
    class: field.class,
  };
}

/** These words are the released values of `kind` in `corium explain --output json`. */
function describeKind(shape: SchemaShape): string {
  switch (shape.kind) {
    case "map":
      return "map";
    case "record":
      return shape.isFree ? "map of anything" : "map of text";
    case "list":
      return `list of ${describeKind(getSchemaShape(shape.item))}`;
    case "choice":
      return shape.options.map((option) => describeKind(getSchemaShape(option))).join(" or ");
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
