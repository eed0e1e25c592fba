/** The types of api/, with their doc comments, as JSON Schema. */
import { join } from "node:path";
import { createFormatter, createParser, DEFAULT_CONFIG, SchemaGenerator } from "ts-json-schema-generator";
import ts from "typescript";
import { bareDocumentSchema } from "../../config/json-schema.ts";

export interface Schema {
  readonly [keyword: string]: unknown;
  readonly description?: string;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
}

export interface WireTypes {
  /** The rows of `Answers`. */
  readonly answers: Readonly<Record<string, Schema>>;
  /** What they refer to, and `ErrorBody`. */
  readonly schemas: Readonly<Record<string, Schema>>;
}

const root = join(import.meta.dir, "../..");

const { role, disks } = (bareDocumentSchema() as Schema).properties ?? {};

/** The types of config/document.ts that go over the wire. They are inferred from zod, which says them itself. */
const OF_DOCUMENT = { Role: role, DeviceRef: disks?.items?.properties?.["device"] };

/** Without libraries and the document's inferred types: with them it takes five times as long. */
function program(): ts.Program {
  const options = { types: [], lib: ["lib.es5.d.ts"], strict: true, module: ts.ModuleKind.Preserve };
  const host = ts.createCompilerHost(options);
  const standIns = Object.keys(OF_DOCUMENT).map((name) => `export interface ${name} {}`);
  host.readFile = (file) => {
    if (file === join(root, "config/document.ts")) return standIns.join("\n");
    return /\/node_modules\/(?!typescript\/)/.test(file) ? undefined : ts.sys.readFile(file);
  };
  return ts.createProgram([join(root, "api/answers.ts")], options, host);
}

export function wireTypes(): WireTypes {
  // Answers gain fields, and a client must not refuse them for it.
  const config = { ...DEFAULT_CONFIG, additionalProperties: true };
  const sources = program();
  const generator = new SchemaGenerator(sources, createParser(sources, config), createFormatter(config), config);
  const { definitions } = generator.createSchema(["Answers", "ErrorBody"]);
  const text = JSON.stringify(definitions).replaceAll("#/definitions/", "#/components/schemas/");
  const { Answers, ...named } = JSON.parse(text) as Record<string, Schema>;
  Object.assign(named, OF_DOCUMENT);
  const schemas = Object.fromEntries(Object.entries(named).toSorted(([a], [b]) => (a < b ? -1 : 1)));
  return { answers: Answers?.properties ?? {}, schemas };
}
