/** Decodes a ClusterConfig against its schema, and is lenient exactly where the k0s decoder is. */
import document from "./clusterconfig.schema.json";

export interface K0sConfigSchema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, K0sConfigSchema>>;
  readonly additionalProperties?: boolean | K0sConfigSchema;
  readonly items?: K0sConfigSchema;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly pattern?: string;
  readonly format?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly uniqueItems?: boolean;
  readonly required?: readonly string[];
  readonly dependentRequired?: Readonly<Record<string, readonly string[]>>;
  readonly allOf?: readonly K0sConfigSchema[];
  readonly anyOf?: readonly K0sConfigSchema[];
  readonly not?: K0sConfigSchema;
  readonly if?: K0sConfigSchema;
  readonly then?: K0sConfigSchema;
  readonly "x-k0s-rejects-unknown"?: boolean;
}

const root = document as unknown as K0sConfigSchema & { readonly $defs: Readonly<Record<string, K0sConfigSchema>> };

export const clusterConfigSchema: K0sConfigSchema = root;

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function resolve(schema: K0sConfigSchema): K0sConfigSchema {
  const name = schema.$ref?.replace("#/$defs/", "");
  return name === undefined ? schema : { ...root.$defs[name], ...schema };
}

/**
 * Decodes a value as Go's JSON decoder does. Unknown keys are errors in strict structs and dropped elsewhere, keys
 * match case-insensitively, types are never converted, and `null` keeps the default.
 */
export function decodeLikeGo(value: unknown, schemaOrRef: K0sConfigSchema, path: string, problems: string[]): unknown {
  const schema = resolve(schemaOrRef);
  if (value === null || value === undefined) return undefined;
  const type = typeOf(value);
  const expectedTypes = schema.type === undefined ? undefined : [schema.type].flat();
  if (
    expectedTypes !== undefined &&
    !expectedTypes.some((each) => each === type || (each === "number" && type === "integer"))
  ) {
    const go = type === "integer" ? "number" : type === "boolean" ? "bool" : type;
    problems.push(
      `json: cannot unmarshal ${go} into Go struct field ${findGoStructName(path)}.${path} of type ${goType(expectedTypes)}`,
    );
    return undefined;
  }
  if (Array.isArray(value)) {
    const items = schema.items;
    return items === undefined ? value : value.map((each) => decodeLikeGo(each, items, path, problems));
  }
  if (!isRecord(value)) return value;
  const result: Record<string, unknown> = {};
  const names = Object.keys(schema.properties ?? {});
  // Keys are sorted as in the JSON that k0s converts the YAML to, because only the first problem is reported.
  for (const [key, each] of Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const name =
      names.find((known) => known === key) ?? names.find((known) => known.toLowerCase() === key.toLowerCase());
    const childPath = path === "" ? (name ?? key) : `${path}.${name ?? key}`;
    if (name !== undefined) result[name] = decodeLikeGo(each, schema.properties?.[name] ?? {}, childPath, problems);
    else if (isRecord(schema.additionalProperties))
      result[key] = decodeLikeGo(each, schema.additionalProperties, path, problems);
    else if (schema.additionalProperties !== false) result[key] = each;
    else if (schema["x-k0s-rejects-unknown"] === true) problems.push(`json: unknown field "${key}"`);
  }
  return result;
}

/**
 * Maps a path prefix to the Go struct that error messages name. A struct with its own decoder is reported as part of
 * its parent.
 */
const STRUCTS: readonly (readonly [under: string, name: string])[] = [
  ["spec.extensions.helm.charts.", "Chart"],
  ["spec.extensions.helm.repositories.", "Repository"],
  ["spec.extensions.helm.", "HelmExtensions"],
  ["spec.extensions.", "ClusterExtensions"],
  ["spec.controllerManager.", "ControllerManagerSpec"],
  ["spec.scheduler.", "SchedulerSpec"],
  ["spec.telemetry.", "ClusterTelemetry"],
  ["spec.konnectivity.", "KonnectivitySpec"],
  ["spec.installConfig.users.", "SystemUser"],
  ["spec.workerProfiles.", "WorkerProfile"],
  ["spec.", "ClusterSpec"],
];
const findGoStructName = (path: string): string => STRUCTS.find(([under]) => path.startsWith(under))?.[1] ?? "config";
const GO_TYPES: Readonly<Record<string, string>> = { integer: "int", boolean: "bool" };
const goType = (expectedTypes: readonly string[]): string =>
  expectedTypes.map((each) => GO_TYPES[each] ?? each).join("|");

function typeOf(value: unknown): string {
  if (Array.isArray(value)) return "array";
  if (typeof value === "number") return Number.isInteger(value) ? "integer" : "number";
  return typeof value;
}
