import { expect, test } from "bun:test";
import { makeDocument } from "../test/support/document-fixture.ts";
import { buildServiceRouteArgv } from "./service-route.ts";

const patchRange = (serviceCIDR: string) => ({ k0s: { patch: { spec: { network: { serviceCIDR } } } } });

test.each([
  ["the default range", {}, "10.96.0.0/12"],
  ["the document's range", { network: { serviceCIDR: "10.201.0.0/16" } }, "10.201.0.0/16"],
  ["the range that a cluster file gives a worker", { role: "worker", ...patchRange("10.202.0.0/16") }, "10.202.0.0/16"],
  ["a patched range without its host bits", patchRange("10.202.0.1/16"), "10.202.0.0/16"],
] as const)("routes %s", (_, fields, range) => {
  expect(buildServiceRouteArgv(makeDocument({ role: "single", ...fields }))).toContain(range);
});

test.each([
  ["a controller that runs no pods", { role: "controller" }],
  ["an IPv6 range", patchRange("fd00:96::/108")],
  ["a patch that holds no range", patchRange("default")],
] as const)("adds no route for %s", (_, fields) => {
  expect(buildServiceRouteArgv(makeDocument({ role: "single", ...fields }))).toBeUndefined();
});
