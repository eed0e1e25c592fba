import { expect, test } from "bun:test";
import { askedOf } from "./asked.ts";
import { routeFinder } from "./find-route.ts";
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
  expect(askedOf("GET", target, [])?.path).toBe(path);
});

test("a header is found in any letter case, and whole where it came twice", () => {
  const asked = askedOf("GET", "/", ["If-Match", '"a"', "x", "if-match", "IF-MATCH", '"b"']);
  expect([asked?.header("if-match"), asked?.header("host")]).toEqual(['"a", "b"', undefined]);
});

const find = routeFinder([
  { method: "GET", path: "/a/:name" },
  { method: "PUT", path: "/a/:name" },
  { method: "POST", path: "/a/own" },
]);

test("a name is decoded once, HEAD finds GET, and a fixed path may be a name for another method", () => {
  expect(find({ method: "PUT", path: "/a/x%2Fy%2561" })).toMatchObject({ params: { name: "x/y%61" } });
  expect(find({ method: "HEAD", path: "/a/own" })).toEqual({
    route: { method: "GET", path: "/a/:name" },
    params: { name: "own" },
  });
});

test("a wrong method was refused without a reason; an unknown path has none, by which cctl knows an earlier node", () => {
  const [method, path] = [find({ method: "POST", path: "/a/x" }), find({ method: "GET", path: "/a/x/" })];
  expect(method).toMatchObject({ status: 405, headers: { allow: "GET, PUT, HEAD" }, said: { reason: "method" } });
  expect(path instanceof Problem && [path.status, path.said.reason]).toEqual([404, undefined]);
});
