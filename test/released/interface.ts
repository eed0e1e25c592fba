/** Lists the commands, flags, routes, fields, codes and metrics that scripts depend on, one on each line. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import openApi from "../../api/openapi.json";
import { cctlExitCodes, globalFlagSpecs } from "../../cctl/cli/context.ts";
import { cctlCommands } from "../../cctl/command-table.ts";
import { explainClusterFileFields } from "../../config/explain.ts";
import { buildDocumentJsonSchema } from "../../config/json-schema.ts";
import { DOCUMENT_FINDING_CODES } from "../../config/messages/codes.ts";
import type { FlagSpec } from "../../lib/core/arguments.ts";
import { PLANNING_FINDING_CODES } from "../../provision/machine/finding-codes.ts";

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
}

interface Body {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>;
}

interface Operation {
  readonly operationId: string;
  readonly parameters?: readonly { readonly name?: string }[];
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
}

type NamedSchemas = Readonly<Record<string, Schema>>;

/** A client relies on the fields that a response always has, and on those that it may leave out of a request. */
type Presence = "always" | "optional";

const schemas = openApi.components.schemas as NamedSchemas;
const paths = openApi.paths as Readonly<Record<string, Readonly<Record<string, Operation>>>>;

function listFields(path: string, schema: Schema | boolean | undefined, presence: Presence): string[] {
  if (typeof schema !== "object") return [];
  if (schema.$ref !== undefined) return listFields(path, schemas[schema.$ref.split("/").at(-1) ?? ""], presence);
  const { type = [], anyOf = [], oneOf = [], properties = {}, required = [] } = schema;
  const values = schema.enum ?? ("const" in schema ? [schema.const] : []);
  return [
    ...[type].flat().map((name) => `${path}: ${name}`),
    ...values.map((value) => `${path} = ${JSON.stringify(value)}`),
    ...[...anyOf, ...oneOf].flatMap((variant) => listFields(path, variant, presence)),
    ...listFields(`${path}[]`, schema.items, presence),
    ...listFields(`${path}.*`, schema.additionalProperties, presence),
    ...Object.entries(properties).flatMap(([name, field]) => [
      ...(required.includes(name) === (presence === "always") ? [`${path}.${name}: ${presence}`] : []),
      ...listFields(`${path}.${name}`, field, presence),
    ]),
  ];
}

const listBody = (path: string, body: Body | undefined, presence: Presence): string[] =>
  Object.entries(body?.content ?? {}).flatMap(([type, { schema }]) => listFields(`${path} ${type} `, schema, presence));

const listRoute = (route: string, { operationId, parameters = [], requestBody, responses }: Operation): string[] => [
  `${route} is ${operationId}`,
  ...parameters.flatMap(({ name }) => (name === undefined ? [] : `${route} ?${name}`)),
  ...listBody(`${route} request`, requestBody, "optional"),
  ...Object.entries(responses).flatMap(([status, body]) =>
    status.startsWith("2") ? [`${route} ${status}`, ...listBody(`${route} ${status}`, body, "always")] : [],
  ),
];

const listFlags = (command: string, flags: readonly FlagSpec[]): string[] =>
  flags.flatMap(({ name, short, value, isRepeatable }) => [
    `${command} --${name}${value === undefined ? "" : " VALUE"}`,
    ...(short === undefined ? [] : [`${command} -${short} is --${name}`]),
    ...(isRepeatable ? [`${command} --${name} repeats`] : []),
  ]);

/** A node omits the metrics that do not apply to it, so only the source has them all. */
function listMetrics(): readonly string[] {
  const directory = join(import.meta.dir, "../../supervisor");
  return [...new Bun.Glob("**/metrics.ts").scanSync(directory)].flatMap(
    (file) => readFileSync(join(directory, file), "utf8").match(/(?<=")corium_\w+(?=")/g) ?? [],
  );
}

export function listInterface(): ReadonlySet<string> {
  return new Set([
    ...listFlags("cctl", globalFlagSpecs),
    ...cctlCommands.flatMap(({ words, flags }) => {
      const name = `cctl ${words.join(" ")}`;
      return [name, ...listFlags(name, flags)];
    }),
    ...Object.entries(cctlExitCodes).map(([name, code]) => `exit code ${code} is ${name}`),
    ...Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods).flatMap(([method, operation]) => listRoute(`${method.toUpperCase()} ${path}`, operation)),
    ),
    ...listFields("error ", schemas["ErrorBody"], "always"),
    ...openApi.components.schemas.ErrorBody.properties.reason.examples.map((reason) => `reason ${reason}`),
    ...Object.keys(schemas).map((name) => `schema ${name}`),
    ...listFields("document ", (buildDocumentJsonSchema()["$defs"] as NamedSchemas)["document"], "optional"),
    ...explainClusterFileFields().map(({ pattern }) => `cluster file ${pattern}`),
    ...Object.entries(DOCUMENT_FINDING_CODES).map(([code, { severity }]) => `finding ${code}: ${severity}`),
    ...Object.keys(PLANNING_FINDING_CODES).map((code) => `finding ${code}`),
    ...listMetrics().map((name) => `metric ${name}`),
  ]);
}
