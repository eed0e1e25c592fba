/** Builds the smallest response that api/openapi.json allows, so that a test states only the fields that matter to it. */
import { findOpenApiOperation, strictOpenApiDocument } from "../openapi/validate-response.ts";

interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
}

const SCHEMAS = strictOpenApiDocument.components.schemas as Readonly<Record<string, Schema>>;
const EMPTY_VALUES: Readonly<Record<string, unknown>> = {
  string: "x",
  number: 0,
  integer: 0,
  boolean: false,
  array: [],
  object: {},
};

function fillRequired(schema: Schema, given: unknown): unknown {
  const other = SCHEMAS[schema.$ref?.split("/").at(-1) ?? ""] ?? schema.anyOf?.[0];
  if (other !== undefined) return fillRequired(other, given);
  if (Array.isArray(given)) return given.map((item) => fillRequired(schema.items ?? {}, item));
  const { properties, required = [], type = "" } = schema;
  if (properties === undefined) return given ?? schema.const ?? schema.enum?.[0] ?? EMPTY_VALUES[type];
  const fields = (given ?? {}) as Readonly<Record<string, unknown>>;
  const names = [...required, ...Object.keys(fields)];
  return Object.fromEntries(names.map((name) => [name, fillRequired(properties[name] ?? {}, fields[name])]));
}

/** Returns `given` with every other required field of the route's successful response. */
export function completeResponse(method: string, path: string, given: object): unknown {
  const { responses = {} } = findOpenApiOperation(method, path) ?? {};
  const success = responses["200"] ?? responses["201"] ?? responses["202"];
  return fillRequired(success?.content?.["application/json"]?.schema ?? {}, given);
}
