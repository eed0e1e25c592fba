import { expect, test } from "bun:test";
import { rawHttpToFetchRequest, getRequestPath } from "./request.ts";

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
  const request = rawHttpToFetchRequest("GET", target);
  expect(request && getRequestPath(request)).toBe(path);
});

test("finds a header case-insensitively and joins repeated values", () => {
  const request = rawHttpToFetchRequest("GET", "/", ["If-Match", '"a"', "x", "if-match", "IF-MATCH", '"b"']);
  expect([request?.headers.get("if-match"), request?.headers.get("host")]).toEqual(['"a", "b"', null]);
});

test("never turns an unknown method into GET", () => {
  expect(["PURGE", "TRACE", "BREW"].map((method) => rawHttpToFetchRequest(method, "/")?.method)).not.toContain("GET");
});
