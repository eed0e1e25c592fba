/** Gives the OpenAPI generator and the response validator faults that they must detect. */
import { describe, expect, test } from "bun:test";
import committed from "../../api/openapi.json";
import { jsonResponse } from "../../supervisor/server/problem.ts";
import type { Route } from "../../supervisor/server/route.ts";
import { findOpenApiViolations, findOpenApiOperation, strictOpenApiDocument } from "./validate-response.ts";
import { DOCUMENTED_ROUTES, type DocumentedRoute, buildOpenApiDocument } from "./openapi-document.ts";
import { API_TAGS } from "./tags.ts";

const time = { method: "GET", path: "/v1/time", role: "readonly", summary: "" } as const;

describe("the OpenAPI document", () => {
  test("lists each route with a unique ID and a typed response", () => {
    const ids = DOCUMENTED_ROUTES.map(({ method, path }) => findOpenApiOperation(method, path)?.operationId);
    expect(ids).toEqual(DOCUMENTED_ROUTES.map(({ id }) => id));
    expect(new Set(ids).size).toBe(DOCUMENTED_ROUTES.length);
    for (const { operationId, responses } of Object.values(strictOpenApiDocument.paths).flatMap((methods) =>
      Object.values(methods),
    )) {
      const schemas = [200, 202].flatMap((status) => Object.values(responses[status]?.content ?? {}));
      const typed = schemas.filter(({ schema }) => ["$ref", "type", "anyOf"].some((keyword) => keyword in schema));
      expect([operationId, typed.length]).toEqual([operationId, Math.max(1, schemas.length)]);
    }
  });

  test("tags operations by their path, and marks the internal ones", () => {
    expect(findOpenApiOperation("GET", "/metrics")).toMatchObject({ tags: ["node"] });
    expect(findOpenApiOperation("POST", "/v1/upgrade/apply")).toMatchObject({ tags: ["upgrade"] });
    expect(findOpenApiOperation("POST", "/v1/upgrade/apply")).not.toHaveProperty("x-internal");
    expect(findOpenApiOperation("POST", "/v1/upgrade/lease")).toMatchObject({ tags: ["internal"], "x-internal": true });
    const used = DOCUMENTED_ROUTES.map(({ path }) => path.split("/")[2]);
    expect(used).toContainValues(API_TAGS.flatMap(({ segments = [] }) => segments));
  });

  test("lists the reason codes, among them the documented ones, and allows others", async () => {
    const { reason } = committed.components.schemas.ErrorBody.properties;
    const page = await Bun.file(`${import.meta.dir}/../../docs/reference/api-conventions.md`).text();
    const documented = [...page.matchAll(/^\| `([a-z-]+)`/gm)].map(([, code = ""]) => code);
    expect(documented).toContain("busy");
    expect(reason.examples).toContainValues(documented);
    expect(reason).not.toHaveProperty("enum");
  });

  test("has no boolean schema for an array's items, which openapi-python-client rejects", () => {
    expect(JSON.stringify(committed).match(/"items":(?:true|false)/g)).toBeNull();
  });

  test("cannot be built with a missing or duplicate route ID, a route without a response type, or an unused response type", () => {
    const types = { answers: { getTime: { properties: { 200: { type: "object" } } } }, schemas: {} };
    const route: DocumentedRoute = { ...time, id: "getTime" };
    expect(buildOpenApiDocument([route], types)).toHaveProperty(["paths", "/v1/time", "get", "operationId"], "getTime");
    expect(() => buildOpenApiDocument([time as DocumentedRoute], types)).toThrow(
      "its id is missing from api/routes.ts",
    );
    expect(() => buildOpenApiDocument([{ ...route, id: "setTime" }], types)).toThrow(
      "its id is missing from api/routes.ts",
    );
    expect(() => buildOpenApiDocument([route, { ...route, path: "/v1/node" }], types)).toThrow(
      "another route has the id",
    );
    expect(() => buildOpenApiDocument([], types)).toThrow("no route has the id getTime");
  });
});

/** Compile-time cases for `bun check`, which fails if a route that is expected to be a type error compiles. */
export const ROUTE_TYPE_CHECK_CASES: readonly Route[] = [
  { ...time, id: "getTime", run: () => jsonResponse(200, { now: "", synchronized: true }) },
  // @ts-expect-error -- a field is missing
  { ...time, id: "getTime", run: () => jsonResponse(200, { now: "" }) },
  // @ts-expect-error -- another status
  { ...time, id: "getTime", run: () => jsonResponse(202, { now: "", synchronized: true }) },
  // @ts-expect-error -- no id
  { ...time, run: () => jsonResponse(200, { now: "", synchronized: true }) },
];

describe("response validation", () => {
  const usual = { "content-type": "application/json", "corium-version": "1.2.3" };
  const now = '{"now":"2026-01-01T00:00:00Z","synchronized":true}';
  const violations = (path: string, status: number, text: string, headers: Record<string, string> = usual): string =>
    findOpenApiViolations("GET", path, { status, headers: new Headers(headers), text }).join();

  test("checks the fields", () => {
    expect(violations("/v1/time", 200, now)).toBe("");
    expect(violations("/v1/time", 200, '{"now":""}')).toContain("required property 'synchronized'");
    expect(violations("/v1/time", 200, now.replace("true", '"yes"'))).toContain("must be boolean");
    expect(violations("/v1/time", 200, now.replace("{", '{"zone":"UTC",'))).toContain("additional properties");
    expect(violations("/v1/time", 409, "{}")).toContain("required property 'error'");
  });

  test("checks the status and headers", () => {
    expect(violations("/v1/time", 404, '{"error":""}')).toContain("status is not described");
    expect(violations("/v1/time", 200, now, { ...usual, etag: '"1"' })).toContain("ETag is not described");
    expect(violations("/v1/time", 405, '{"error":""}')).toContain("Allow is missing");
    expect(violations("/v1/time", 200, now, { ...usual, "content-type": "text/html" })).toContain(
      "text/html is not described",
    );
  });

  test("checks each line of a stream", () => {
    const lines = { ...usual, "content-type": "application/x-ndjson" };
    const line = '{"at":"","unit":"","message":""}\n';
    expect(violations("/v1/logs?lines=2", 200, line + line, lines)).toBe("");
    expect(violations("/v1/logs?lines=2", 200, `${line}{"at":""}\n`, lines)).toContain("required property 'unit'");
  });
});
