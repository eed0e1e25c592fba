/**
 * Builds the OpenAPI document from the route table and the response types, so that it describes exactly what the server
 * enforces.
 */
import { z } from "zod";
import { supportsDryRun } from "../../supervisor/server/dry-run.ts";
import { DEFAULT_LISTENER_LIMITS } from "../../supervisor/server/listener.ts";
import { METRICS_CONTENT_TYPE } from "../../supervisor/server/metrics.ts";
import {
  MAX_DOCUMENT_AND_CHARTS_BODY_BYTES,
  type Route,
  type RouteDefinition,
  type BackupStoreUploaderRoute,
} from "../../supervisor/server/route.ts";
import { AUTHENTICATED_ROUTES } from "../../supervisor/server/routes/all.ts";
import { ENROLL_URL_PATH, claimRequestSchema } from "../../supervisor/server/routes/enroll.ts";
import { API_PORT } from "../../api/wire.ts";
import {
  MAX_PEER_MESSAGE_BYTES,
  RESTORE_PEER_CHECK_ROUTE,
  signedPeerMessageSchema,
} from "../../supervisor/restore/peer-message.ts";
import { API_TAGS, getRouteTag } from "./tags.ts";
import type { JsonSchemaNode, ApiJsonSchemas } from "./types.ts";

/** A route as the OpenAPI document describes it. A route without a role needs no client certificate. */
export type DocumentedRoute = RouteDefinition & { readonly role?: (Route | BackupStoreUploaderRoute)["role"] };

export const DOCUMENTED_ROUTES: readonly DocumentedRoute[] = [
  ...AUTHENTICATED_ROUTES,
  {
    id: "enroll",
    method: "POST",
    path: ENROLL_URL_PATH,
    summary: "Claim an unclaimed node; needs no client certificate and works only until the node is claimed",
    body: { schema: claimRequestSchema, limitBytes: MAX_DOCUMENT_AND_CHARTS_BODY_BYTES },
    refuses: { 401: "the claim code is missing or wrong", 429: "too many wrong claim codes" },
  },
  {
    id: "greet",
    method: "POST",
    path: RESTORE_PEER_CHECK_ROUTE,
    summary:
      "Exchange restore information between controllers; authenticated with the cluster's CA key instead of a certificate",
    body: { schema: signedPeerMessageSchema, limitBytes: MAX_PEER_MESSAGE_BYTES },
    refuses: { 401: "the message is not authenticated with the CA key of this node's cluster" },
  },
];

const ERROR_RESPONSES = {
  400: ["BadRequest", "a parameter, a header or the body is invalid; nothing was changed"],
  401: ["Unauthorized", "the client certificate is missing, expired, revoked or from another CA"],
  403: ["Forbidden", "the caller's role is insufficient, or api.allowFrom or api.listen excludes the request"],
  405: ["MethodNotAllowed", "the path does not support this method"],
  408: ["RequestTimeout", "timed out reading the request body"],
  409: [
    "Conflict",
    "the request conflicts with the node's state or role; an unclaimed node gives the reason claim-first",
  ],
  413: ["ContentTooLarge", "the request body exceeds this route's limit"],
  414: ["UriTooLong", "the path and query are too long"],
  415: ["UnsupportedMediaType", "the body is not application/json"],
  429: ["TooManyRequests", "this client has too many concurrent requests"],
  431: ["HeadersTooLarge", `the request line and headers exceed ${DEFAULT_LISTENER_LIMITS.headBytes} bytes`],
  500: ["InternalError", "internal error; see the journal of corium-apid for details"],
  503: ["Unavailable", "the state database, systemd or k0s is unavailable; try again later"],
} as const;

function commonErrorStatuses({ method, body }: DocumentedRoute): readonly (keyof typeof ERROR_RESPONSES)[] {
  const bodyErrors = body !== undefined ? ([408, 413, 415] as const) : method === "GET" ? [] : ([408, 413] as const);
  return [400, 401, 403, 405, 409, 414, 429, 431, 500, 503, ...bodyErrors];
}

const TEXT = { type: "string" };
const BYTES = { type: "string", format: "binary" };

const HEADERS = {
  "Corium-Version": { description: "the node's Corium version", required: true, schema: TEXT },
  ETag: { description: "use it in If-None-Match; the document's ETag also works in If-Match", schema: TEXT },
  Allow: { description: "the methods that the path supports", required: true, schema: TEXT },
  "Retry-After": { description: "seconds to wait before retrying", schema: { type: "integer" } },
};

const PARAMETERS = {
  "If-Match": "ETags or `*`: proceed only if the node's document matches one of them",
  "If-None-Match": "ETags or `*`: if one matches, a GET returns 304 and any other method 412",
  "Corium-Interface":
    "in a dry run before the first boot: IP or MAC addresses, separated by commas; the plan prefers the first interface that has one",
  "Corium-Earlier-Values":
    "with the first document: `accept` lets the node take values that are refused only in a new document, because the node that it replaces had them",
  "Corium-Await":
    "with the first document: `images` makes the first boot wait for the image bundles that are yet to be uploaded",
  "Corium-Kubernetes":
    "`next-minor` lets a restore or a joining controller bring the next Kubernetes minor version; `any` lets a restore skip versions",
  "Corium-Time": "the client's time in ISO 8601, which the node uses if its own clock is wrong",
};

const ref = (kind: string, name: string): object => ({ $ref: `#/components/${kind}/${name}` });

const headers = (...more: readonly (keyof typeof HEADERS)[]): object =>
  Object.fromEntries(["Corium-Version", ...more].map((name) => [name, ref("headers", name)]));

const errorResponse = (status: string, description: string): object => ({
  description,
  headers: status === "405" ? headers("Allow") : status === "429" ? headers("Retry-After") : headers(),
  content: { "application/json": { schema: ref("schemas", "ErrorBody") } },
});

export function buildOpenApiDocument(routes: readonly DocumentedRoute[], { answers, schemas }: ApiJsonSchemas): object {
  const paths: Record<string, Record<string, object>> = {};
  const ids = new Set<string>();
  for (const route of routes) {
    const responseSchema = answers[route.id];
    if (responseSchema === undefined)
      throw new Error(`${route.method} ${route.path}: its id is missing from api/routes.ts`);
    if (ids.has(route.id)) throw new Error(`${route.method} ${route.path}: another route has the id ${route.id}`);
    ids.add(route.id);
    (paths[route.path.replaceAll(/:(\w+)/g, "{$1}")] ??= {})[route.method.toLowerCase()] = buildOperation(
      route,
      responseSchema,
    );
  }
  const unused = Object.keys(answers).filter((id) => !ids.has(id));
  if (unused.length > 0) throw new Error(`api/routes.ts: no route has the id ${unused.join(", ")}`);
  return {
    openapi: "3.1.0",
    info: {
      title: "Corium",
      // A node replaces this with its own release version.
      version: "v1",
      description: `TLS 1.3 on port ${API_PORT} with client certificates of the operator CA, or the root-only socket /run/corium/api.sock. Later releases may add fields and values to responses, but never remove any. A request with dryRun=true never acts: an operation whose x-corium-dry-run is false refuses it with 400. Times are ISO 8601 in UTC; a field that ends in Ms counts milliseconds.`,
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url: `https://{node}:${API_PORT}`, variables: { node: { default: "localhost" } } }],
    security: [{ operator: [] }],
    tags: API_TAGS.map(({ name, description }) => ({ name, description })),
    paths,
    components: {
      securitySchemes: {
        operator: {
          type: "mutualTLS",
          description: "role in Subject O: corium:readonly, corium:operator, corium:admin",
        },
        sender: {
          type: "mutualTLS",
          description: "the certificate of another node's API, whose fingerprint is in backupStore.senders",
        },
      },
      headers: HEADERS,
      parameters: Object.fromEntries(
        Object.entries(PARAMETERS).map(([name, description]) => [
          name,
          { name, in: "header", description, schema: TEXT },
        ]),
      ),
      responses: Object.fromEntries(
        Object.entries(ERROR_RESPONSES).map(([status, [name, description]]) => [
          name,
          errorResponse(status, description),
        ]),
      ),
      schemas,
    },
  };
}

function buildOperation(route: DocumentedRoute, responseSchema: JsonSchemaNode): object {
  const parameters = buildParameters(route);
  const tag = getRouteTag(route);
  return {
    operationId: route.id,
    tags: [tag],
    summary: route.summary,
    description: responseSchema.description,
    "x-internal": tag === "internal" ? true : undefined,
    "x-corium-role": route.role,
    "x-corium-dry-run": route.method === "GET" ? undefined : supportsDryRun(route),
    security: route.role === undefined ? [] : route.role === "sender" ? [{ sender: [] }] : undefined,
    parameters: parameters.length === 0 ? undefined : parameters,
    requestBody: buildRequestBody(route),
    responses: {
      ...buildSuccessResponses(route, responseSchema),
      ...Object.fromEntries(
        commonErrorStatuses(route).map((status) => [status, ref("responses", ERROR_RESPONSES[status][0])]),
      ),
      ...Object.fromEntries(
        Object.entries(route.refuses ?? {}).map(([status, what]) => [status, errorResponse(status, what)]),
      ),
    },
  };
}

function buildParameters({ id, method, path, query = [], hasEtag }: DocumentedRoute): readonly object[] {
  const conditions = method === "GET" ? ["If-None-Match"] : ["If-Match", "If-None-Match"];
  return [
    ...[...path.matchAll(/:(\w+)/g)].map(([, name]) => ({ name, in: "path", required: true, schema: TEXT })),
    ...query.map(({ name, type, isRequired, description }) => ({
      name,
      in: "query",
      required: isRequired,
      description,
      schema: { type },
    })),
    ...(hasEtag === true ? conditions : []).map((name) => ref("parameters", name)),
    ...(id === "enroll" ? [ref("parameters", "Corium-Time")] : []),
    ...(id === "enroll" ? [ref("parameters", "Corium-Earlier-Values")] : []),
    ...(id === "applyConfig"
      ? [
          ref("parameters", "Corium-Interface"),
          ref("parameters", "Corium-Await"),
          ref("parameters", "Corium-Earlier-Values"),
        ]
      : []),
    ...(["applyConfig", "restore", "prepareRestore", "planRehearsal"].includes(id)
      ? [ref("parameters", "Corium-Kubernetes")]
      : []),
  ];
}

function buildRequestBody({ body, bytes }: DocumentedRoute): object | undefined {
  if (bytes !== undefined) {
    return { required: true, description: bytes, content: { "application/octet-stream": { schema: BYTES } } };
  }
  if (body === undefined) return undefined;
  const { $schema: _dialect, ...schema } = z.toJSONSchema(body.schema, {
    io: "input",
    override: ({ jsonSchema }) => {
      // openapi-python-client rejects a boolean schema here, and a tuple's maxItems says the same.
      if (jsonSchema.items === false) delete jsonSchema.items;
    },
  });
  return {
    required: true,
    description: `at most ${body.limitBytes} bytes`,
    content: { "application/json": { schema } },
  };
}

/** Maps the keys in `ResponsesByOperation` that are not status codes to their media type. */
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  lines: "application/x-ndjson",
  bytes: "application/octet-stream",
  text: METRICS_CONTENT_TYPE,
};

function buildSuccessResponses(
  { method, hasEtag }: DocumentedRoute,
  { properties: forms = {} }: JsonSchemaNode,
): object {
  const responses: Record<string, { description: string; headers: object; content?: object }> = {};
  const sent = hasEtag === true ? headers("ETag") : headers();
  for (const [form, schema] of Object.entries(forms)) {
    const status = form in MEDIA_TYPES ? "200" : form;
    const done =
      "lines" in forms ? "success; as application/x-ndjson, each line is one value of the schema" : "success";
    const content = { [MEDIA_TYPES[form] ?? "application/json"]: { schema: form === "bytes" ? BYTES : schema } };
    responses[status] = {
      description: status === "202" ? "accepted; the operation continues after the response" : done,
      headers: sent,
      content: { ...responses[status]?.content, ...content },
    };
  }
  if (hasEtag === true && method === "GET") responses[304] = { description: "not modified", headers: sent };
  return responses;
}
