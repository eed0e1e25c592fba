/** Holds an answer to api/openapi.json, read as a stranger's program would: status, headers, media type and body. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Ajv2020 } from "ajv/dist/2020.js";
import type { Handle } from "../../supervisor/server/http-server.ts";

export interface Answered {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

interface Described {
  readonly $ref?: string;
  readonly headers?: Readonly<Record<string, unknown>>;
  readonly content?: Readonly<Record<string, { readonly schema: object }>>;
}

export interface Operation {
  readonly operationId: string;
  readonly responses: Readonly<Record<string, Described>>;
}

interface Page {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: {
    readonly headers: Readonly<Record<string, { readonly required?: boolean }>>;
    readonly responses: Readonly<Record<string, Described>>;
    readonly schemas: object;
  };
}

/** The page lets objects have more fields, for later releases. This release must send none that it does not describe. */
function closed(key: string, value: unknown): unknown {
  if (key === "$ref" && typeof value === "string") return value.replace("#/components/schemas/", "page#/$defs/");
  const isShape = typeof value === "object" && value !== null && "properties" in value && "type" in value;
  return isShape ? { additionalProperties: false, ...value } : value;
}

export const page = JSON.parse(readFileSync(join(import.meta.dir, "../../api/openapi.json"), "utf8"), closed) as Page;

const ajv = new Ajv2020({ allowUnionTypes: true, validateSchema: false, inlineRefs: false });
ajv.addSchema({ $id: "page", $defs: page.components.schemas });

export function operationAt(method: string, target: string): Operation | undefined {
  const { pathname } = new URL(target, "http://node");
  const fits = (path: string): boolean => new RegExp(`^${path.replaceAll(/\{\w+\}/g, "[^/]+")}$`).test(pathname);
  const [, methods] = Object.entries(page.paths).find(([path]) => fits(path)) ?? [];
  return methods?.[method.toLowerCase()];
}

function headerBreaches({ headers: described = {} }: Described, headers: Headers): readonly string[] {
  return Object.entries(page.components.headers).flatMap(([name, { required }]) => {
    if (headers.has(name)) return name in described ? [] : [`the header ${name} is not described`];
    return required === true && name in described ? [`the header ${name} is missing`] : [];
  });
}

function bodyBreaches({ content }: Described, { headers, text }: Answered): readonly string[] {
  if (content === undefined) return text === "" ? [] : ["a body is not described"];
  const type = headers.get("content-type") ?? "";
  const schema = content[type]?.schema;
  if (schema === undefined) return [`${type} is not described`];
  const values =
    type === "application/x-ndjson" ? text.split("\n").slice(0, -1) : type === "application/json" ? [text] : [];
  return values.flatMap((value) =>
    ajv.validate(schema, JSON.parse(value)) ? [] : [`${ajv.errorsText(ajv.errors, { dataVar: "body" })}: ${value}`],
  );
}

/** Empty where the answer is as the page says, or the page has no such route. */
export function breachesOf(method: string, target: string, answer: Answered): readonly string[] {
  const operation = operationAt(method, target);
  if (operation === undefined) return [];
  const listed = operation.responses[answer.status];
  const described =
    listed?.$ref === undefined ? listed : page.components.responses[listed.$ref.split("/").at(-1) ?? ""];
  const breaches =
    described === undefined
      ? ["this status is not described"]
      : [...headerBreaches(described, answer.headers), ...bodyBreaches(described, answer)];
  return breaches.map((breach) => `api/openapi.json, ${operation.operationId} ${answer.status}: ${breach}`);
}

/** For a server, where a throw would reach no test. A stream is left to its reader: of it only status and headers are looked at. */
export const noteBreaches =
  (handle: Handle, breaches: string[]): Handle =>
  async (request, wire) => {
    const response = await handle(request, wire);
    const { status, headers, body } = response;
    const text = typeof body === "string" && headers["content-type"] === "application/json" ? body : "";
    breaches.push(...breachesOf(request.method, request.path, { status, headers: new Headers(headers), text }));
    return response;
  };
