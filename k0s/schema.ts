/**
 * k0s's ClusterConfig schema and a small validator for it.
 * `./dev k0s add` generates cluster-config.schema.json from k0s's CRD (Apache-2.0, github.com/k0sproject/k0s) and from
 * iso/build/k0s-versions/schema-rules.ts. It is deliberately stricter than k0s:
 * `additionalProperties` is false everywhere, and `x-k0s-rejects-unknown` says what k0s does with an unknown key.
 */
import clusterConfigSchema from "./cluster-config.schema.json" with { type: "json" };
import { isMap } from "./merge.ts";

/** The JSON Schema keywords that the k0s schema uses. A test fails if the schema gains another one. */
export interface K0sJsonSchema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, K0sJsonSchema>>;
  readonly additionalProperties?: boolean | K0sJsonSchema;
  readonly required?: readonly string[];
  readonly dependentRequired?: Readonly<Record<string, readonly string[]>>;
  readonly items?: K0sJsonSchema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly uniqueItems?: boolean;
  readonly pattern?: string;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly allOf?: readonly K0sJsonSchema[];
  readonly anyOf?: readonly K0sJsonSchema[];
  readonly not?: K0sJsonSchema;
  readonly if?: K0sJsonSchema;
  readonly then?: K0sJsonSchema;
  readonly $defs?: Readonly<Record<string, K0sJsonSchema>>;
  readonly "x-k0s-rejects-unknown"?: boolean;
  /** The unknown keys that k0s drops here although it rejects other unknown keys. */
  readonly "x-k0s-forgives"?: readonly string[];
  /** True if k0s ignores the value. */
  readonly "x-k0s-ignores"?: boolean;
  /** A hint on how to fix a string that does not match the pattern. */
  readonly "x-hint"?: string;
}

export type K0sConfigFieldPath = readonly (string | number)[];

export interface K0sSchemaViolation {
  readonly kind: "unknown-key" | "missing" | "invalid";
  readonly path: K0sConfigFieldPath;
  readonly message: string;
  /** What k0s does with the value, if it does not reject it. */
  readonly effect?: string;
  /** A hint on how to fix the value, if the schema has one. */
  readonly hint?: string;
  /** For an unknown key, the keys that are valid at that position. */
  readonly known?: readonly string[];
  /** For an unknown key, true if k0s rejects it and false if k0s silently drops it. */
  readonly isRejected?: boolean;
}

const EXTERNAL_ADDRESS_CONFLICT_HINT =
  "remove either the external address or node-local load balancing: they are alternative ways to reach the controllers";

const root = clusterConfigSchema as unknown as K0sJsonSchema;

export const findClusterConfigViolations = (value: unknown): readonly K0sSchemaViolation[] => validate(root, value, []);

const typeOf = (value: unknown): string => {
  if (value === null) return "null";
  if (Array.isArray(value)) return "array";
  return typeof value === "number" && Number.isInteger(value) ? "integer" : typeof value;
};

const hasType = (value: unknown, wanted: string): boolean => {
  const found = typeOf(value);
  return found === wanted || (wanted === "number" && found === "integer");
};

const isEqual = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);

function resolve(schema: K0sJsonSchema): K0sJsonSchema {
  if (schema.$ref === undefined) return schema;
  return root.$defs?.[schema.$ref.replace("#/$defs/", "")] ?? {};
}

function validate(schema: K0sJsonSchema, value: unknown, path: K0sConfigFieldPath): K0sSchemaViolation[] {
  const found: K0sSchemaViolation[] = [];
  const ignored = schema["x-k0s-ignores"] === true ? { effect: "k0s ignores it" } : {};
  const invalid = (message: string, hint?: string): void =>
    void found.push({ kind: "invalid", path, message, ...ignored, ...(hint === undefined ? {} : { hint }) });
  if (schema.$ref !== undefined) found.push(...validate(resolve(schema), value, path));
  if (schema.type !== undefined) {
    const wanted = typeof schema.type === "string" ? [schema.type] : schema.type;
    if (!wanted.some((type) => hasType(value, type))) {
      invalid(`expected ${wanted.join(" or ")}, got ${typeOf(value)}`);
      return found;
    }
  }
  if (schema.const !== undefined && !isEqual(value, schema.const)) {
    // Only node-local load balancing requires an empty value: k0s rejects it together with an external address.
    if (schema.const === "")
      invalid("an external address cannot be combined with node-local load balancing", EXTERNAL_ADDRESS_CONFLICT_HINT);
    else invalid(`expected ${JSON.stringify(schema.const)}`);
  }
  if (schema.enum !== undefined && !schema.enum.some((one) => isEqual(one, value))) {
    invalid(`expected one of ${schema.enum.map((one) => JSON.stringify(one)).join(", ")}`);
  }
  if (typeof value === "string") found.push(...validateString(schema, value, path));
  if (typeof value === "number") {
    if (schema.minimum !== undefined && value < schema.minimum) invalid(`must be at least ${schema.minimum}`);
    if (schema.maximum !== undefined && value > schema.maximum) invalid(`must be at most ${schema.maximum}`);
  }
  if (Array.isArray(value)) found.push(...validateList(schema, value, path));
  else if (isMap(value)) found.push(...validateMap(schema, value, path));
  found.push(...validateCombined(schema, value, path));
  return found;
}

function validateString(schema: K0sJsonSchema, value: string, path: K0sConfigFieldPath): K0sSchemaViolation[] {
  const found: K0sSchemaViolation[] = [];
  const invalid = (message: string): void => void found.push({ kind: "invalid", path, message });
  const length = [...value].length;
  if (schema.minLength !== undefined && length < schema.minLength)
    invalid(`must be at least ${schema.minLength} characters long`);
  if (schema.maxLength !== undefined && length > schema.maxLength)
    invalid(`must be at most ${schema.maxLength} characters long`);
  if (schema.pattern !== undefined && !new RegExp(schema.pattern, "u").test(value)) {
    const hint = schema["x-hint"];
    found.push({
      kind: "invalid",
      path,
      message: "has an invalid format",
      ...(hint === undefined ? {} : { hint }),
    });
  }
  return found;
}

function validateList(
  schema: K0sJsonSchema,
  value: readonly unknown[],
  path: K0sConfigFieldPath,
): K0sSchemaViolation[] {
  const found: K0sSchemaViolation[] = [];
  const invalid = (message: string): void => void found.push({ kind: "invalid", path, message });
  if (schema.minItems !== undefined && value.length < schema.minItems)
    invalid(`must have at least ${schema.minItems} entries`);
  if (schema.maxItems !== undefined && value.length > schema.maxItems)
    invalid(`must have at most ${schema.maxItems} entries`);
  if (schema.uniqueItems === true && new Set(value.map((item) => JSON.stringify(item))).size < value.length) {
    invalid("has a duplicate entry");
  }
  const { items } = schema;
  if (items !== undefined) found.push(...value.flatMap((item, index) => validate(items, item, [...path, index])));
  return found;
}

/** The violation for a null value, such as `spec:` with everything below it commented out. */
const EMPTY_VALUE_VIOLATION = {
  message: "is empty",
  effect: "k0s uses its own defaults and ignores the document's settings for it",
  hint: "set a value, or remove the key",
};

function allowsNull(schema: K0sJsonSchema): boolean {
  const { type } = resolve(schema);
  return type === undefined || [type].flat().includes("null");
}

function validateMap(
  schema: K0sJsonSchema,
  value: Readonly<Record<string, unknown>>,
  path: K0sConfigFieldPath,
): K0sSchemaViolation[] {
  const found: K0sSchemaViolation[] = [];
  const missing = (key: string): void => {
    if (!Object.hasOwn(value, key) || value[key] === null)
      found.push({ kind: "missing", path: [...path, key], message: "is missing" });
  };
  for (const key of schema.required ?? []) missing(key);
  for (const [key, needed] of Object.entries(schema.dependentRequired ?? {})) {
    if (Object.hasOwn(value, key)) for (const other of needed) missing(other);
  }
  const known = schema.properties ?? {};
  for (const [key, item] of Object.entries(value)) {
    const at = [...path, key];
    const property = Object.hasOwn(known, key) ? known[key] : undefined;
    if (property !== undefined && item === null && !allowsNull(property)) {
      if (schema.required?.includes(key) !== true) found.push({ kind: "invalid", path: at, ...EMPTY_VALUE_VIOLATION });
    } else if (property !== undefined) found.push(...validate(property, item, at));
    else if (schema.additionalProperties === false) {
      found.push({
        kind: "unknown-key",
        path: at,
        message: `unknown key ${JSON.stringify(key)}`,
        known: Object.keys(known),
        isRejected: schema["x-k0s-rejects-unknown"] === true && schema["x-k0s-forgives"]?.includes(key) !== true,
      });
    } else if (typeof schema.additionalProperties === "object") {
      found.push(...validate(schema.additionalProperties, item, at));
    }
  }
  return found;
}

function validateCombined(schema: K0sJsonSchema, value: unknown, path: K0sConfigFieldPath): K0sSchemaViolation[] {
  const found: K0sSchemaViolation[] = [];
  const holds = (one: K0sJsonSchema): boolean => validate(one, value, path).length === 0;
  for (const one of schema.allOf ?? []) found.push(...validate(one, value, path));
  if (schema.anyOf !== undefined && !schema.anyOf.some(holds)) {
    found.push({ kind: "invalid", path, message: "does not match any format that k0s accepts" });
  }
  if (schema.not !== undefined && holds(schema.not)) {
    const refused = schema.not.enum?.some((one) => isEqual(one, value)) === true;
    const message = refused ? `${JSON.stringify(value)} is not a reachable address` : "has keys that k0s sets itself";
    found.push({ kind: "invalid", path, message });
  }
  if (schema.if !== undefined && schema.then !== undefined && holds(schema.if)) {
    found.push(...validate(schema.then, value, path));
  }
  return found;
}
