/**
 * Validates a response against api/openapi.json the way a third-party client would read it: status, headers, media type
 * and body.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Ajv2020 } from "ajv/dist/2020.js";
import type { RequestHandler } from "../../supervisor/server/http-server.ts";

export interface RecordedHttpResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

interface ResponseDescription {
  readonly $ref?: string;
  readonly headers?: Readonly<Record<string, unknown>>;
  readonly content?: Readonly<Record<string, { readonly schema: object }>>;
}

export interface OpenApiOperation {
  readonly operationId: string;
  readonly responses: Readonly<Record<string, ResponseDescription>>;
}

interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, OpenApiOperation>>>>;
  readonly components: {
    readonly headers: Readonly<Record<string, { readonly required?: boolean }>>;
    readonly responses: Readonly<Record<string, ResponseDescription>>;
    readonly schemas: object;
  };
}

/**
 * The OpenAPI document allows extra fields for future releases, but this release must not send any that it does not
 * describe.
 */
function forbidExtraFields(key: string, value: unknown): unknown {
  if (key === "$ref" && typeof value === "string") return value.replace("#/components/schemas/", "page#/$defs/");
  const isShape = typeof value === "object" && value !== null && "properties" in value && "type" in value;
  return isShape ? { additionalProperties: false, ...value } : value;
}

export const strictOpenApiDocument = JSON.parse(
  readFileSync(join(import.meta.dir, "../../api/openapi.json"), "utf8"),
  forbidExtraFields,
) as OpenApiDocument;

// Optimizing a validator takes longer than all of its calls.
const ajv = new Ajv2020({ allowUnionTypes: true, validateSchema: false, inlineRefs: false, code: { optimize: false } });
ajv.addSchema({ $id: "page", $defs: strictOpenApiDocument.components.schemas });

const pathPatterns = Object.entries(strictOpenApiDocument.paths).map(([path, methods]) => ({
  pattern: new RegExp(`^${path.replaceAll(/\{\w+\}/g, "[^/]+")}$`),
  methods,
}));

export function findOpenApiOperation(method: string, target: string): OpenApiOperation | undefined {
  const { pathname } = new URL(target, "http://node");
  return pathPatterns.find(({ pattern }) => pattern.test(pathname))?.methods[method.toLowerCase()];
}

function headerViolations({ headers: described = {} }: ResponseDescription, headers: Headers): readonly string[] {
  return Object.entries(strictOpenApiDocument.components.headers).flatMap(([name, { required }]) => {
    if (headers.has(name)) return name in described ? [] : [`the header ${name} is not described`];
    return required === true && name in described ? [`the header ${name} is missing`] : [];
  });
}

function bodyViolations({ content }: ResponseDescription, { headers, text }: RecordedHttpResponse): readonly string[] {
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

/**
 * Returns how a response differs from api/openapi.json. The list is empty if it conforms, or if the route is not
 * described.
 */
export function findOpenApiViolations(
  method: string,
  target: string,
  response: RecordedHttpResponse,
): readonly string[] {
  const operation = findOpenApiOperation(method, target);
  if (operation === undefined) return [];
  const listed = operation.responses[response.status];
  const described =
    listed?.$ref === undefined
      ? listed
      : strictOpenApiDocument.components.responses[listed.$ref.split("/").at(-1) ?? ""];
  const violations =
    described === undefined
      ? ["this status is not described"]
      : [...headerViolations(described, response.headers), ...bodyViolations(described, response)];
  return violations.map((violation) => `api/openapi.json, ${operation.operationId} ${response.status}: ${violation}`);
}

/**
 * Wraps a server's handler to collect OpenAPI violations, because an exception there would not reach the test. For a
 * stream, only the status and headers are checked.
 */
export const recordOpenApiViolations =
  (handle: RequestHandler, violations: string[]): RequestHandler =>
  async (request, requestContext) => {
    const response = await handle(request, requestContext);
    const { status, headers } = response;
    const text = headers.get("content-type") === "application/json" ? await response.clone().text() : "";
    violations.push(...findOpenApiViolations(request.method, new URL(request.url).pathname, { status, headers, text }));
    return response;
  };
