/** Converts the types in api/, with their doc comments, to JSON Schema. */
import { join } from "node:path";
import { createFormatter, createParser, DEFAULT_CONFIG, SchemaGenerator } from "ts-json-schema-generator";
import ts from "typescript";
import { buildMinimalJsonSchema } from "../../config/json-schema.ts";

export interface JsonSchemaNode {
  readonly [keyword: string]: unknown;
  readonly description?: string;
  readonly items?: JsonSchemaNode;
  readonly properties?: Readonly<Record<string, JsonSchemaNode>>;
}

export interface ApiJsonSchemas {
  /** The response schemas by route ID, from the `ResponsesByOperation` type. */
  readonly answers: Readonly<Record<string, JsonSchemaNode>>;
  /** The named schemas that the responses reference, plus `ErrorBody`. */
  readonly schemas: Readonly<Record<string, JsonSchemaNode>>;
}

const root = join(import.meta.dir, "../..");

const { role, disks } = (buildMinimalJsonSchema() as JsonSchemaNode).properties ?? {};

/**
 * The types from config/document.ts that appear in responses. They are inferred from zod, so their schemas come from
 * zod too.
 */
const DOCUMENT_TYPE_SCHEMAS = { Role: role, DeviceRef: disks?.items?.properties?.["device"] };

/** Leaves out libraries and the document's inferred types, which would make generation five times slower. */
function createTypeScriptProgram(): ts.Program {
  const options = { types: [], lib: ["lib.es5.d.ts"], strict: true, module: ts.ModuleKind.Preserve };
  const host = ts.createCompilerHost(options);
  const stubs = Object.keys(DOCUMENT_TYPE_SCHEMAS).map((name) => `export interface ${name} {}`);
  host.readFile = (file) => {
    if (file === join(root, "config/document.ts")) return stubs.join("\n");
    return /\/node_modules\/(?!typescript\/)/.test(file) ? undefined : ts.sys.readFile(file);
  };
  return ts.createProgram([join(root, "api/routes.ts")], options, host);
}

export function generateApiJsonSchemas(): ApiJsonSchemas {
  // Responses gain fields over time, and clients must accept them.
  const config = { ...DEFAULT_CONFIG, additionalProperties: true };
  const sources = createTypeScriptProgram();
  const generator = new SchemaGenerator(sources, createParser(sources, config), createFormatter(config), config);
  const { definitions } = generator.createSchema(["ResponsesByOperation", "ErrorBody"]);
  const text = JSON.stringify(definitions).replaceAll("#/definitions/", "#/components/schemas/");
  const { ResponsesByOperation, ...named } = JSON.parse(text) as Record<string, JsonSchemaNode>;
  Object.assign(named, DOCUMENT_TYPE_SCHEMAS);
  // An enum would make generated clients fail on a code that a later release adds.
  const codes = generator.createSchema("ListedCode").definitions?.["ListedCode"] as JsonSchemaNode;
  Object.assign(named["ErrorBody"]?.properties?.["reason"] ?? {}, { examples: codes["enum"] });
  const schemas = Object.fromEntries(Object.entries(named).toSorted(([a], [b]) => (a < b ? -1 : 1)));
  // The mapped type drops the comments of the table's entries.
  const table = generator.createSchema("ApiRoutes").definitions?.["ApiRoutes"] as JsonSchemaNode | undefined;
  const answers = Object.entries(ResponsesByOperation?.properties ?? {}).map(([id, responses]) => [
    id,
    { ...responses, description: table?.properties?.[id]?.description },
  ]);
  return { answers: Object.fromEntries(answers), schemas };
}
