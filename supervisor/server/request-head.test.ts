import { expect, test } from "bun:test";
import { parseRequestHead } from "./request-head.ts";
import { createRouteFinder } from "./find-route.ts";
import { Problem } from "./problem.ts";

test.each([
  ["/v1/health", "/v1/health"],
  ["/v1/health?verdict#x", "/v1/health"],
  ["//v1/x/../health", "/v1/health"],
  ["/\\elsewhere/a", "//elsewhere/a"],
  ["https://elsewhere/v1/%68ealth", "/v1/health"],
  ["/v1/a%2Fb%2561%20%zz", "/v1/a%2Fb%2561%20%zz"],
  ["/v1/openapi%2Ejson", "/v1/openapi.json"],
  ["/v1/x/%2e%2E/health", "/v1/health"],
  ["http://[", undefined],
])("the path of %s is %s", (target, path) => {
  expect(parseRequestHead("GET", target, [])?.path).toBe(path);
});

test("finds a header case-insensitively and joins repeated values", () => {
  const request = parseRequestHead("GET", "/", ["If-Match", '"a"', "x", "if-match", "IF-MATCH", '"b"']);
  expect([request?.header("if-match"), request?.header("host")]).toEqual(['"a", "b"', undefined]);
});

const find = createRouteFinder([
  { method: "GET", path: "/a/:name" },
  { method: "PUT", path: "/a/:name" },
  { method: "POST", path: "/a/own" },
]);

test("decodes a parameter once, routes HEAD to GET, and treats a fixed path as a parameter for another method", () => {
  expect(find({ method: "PUT", path: "/a/x%2Fy%2561" })).toMatchObject({ params: { name: "x/y%61" } });
  expect(find({ method: "HEAD", path: "/a/own" })).toEqual({
    route: { method: "GET", path: "/a/:name" },
    params: { name: "own" },
  });
});

test("gives a reason for a wrong method but none for an unknown path, which is how cctl detects an older node", () => {
  const [method, path] = [find({ method: "POST", path: "/a/x" }), find({ method: "GET", path: "/a/x/" })];
  expect(method).toMatchObject({ status: 405, headers: { allow: "GET, PUT, HEAD" }, said: { reason: "method" } });
  expect(path instanceof Problem && [path.status, path.said.reason]).toEqual([404, undefined]);
});
