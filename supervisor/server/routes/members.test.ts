import { expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

const PATH = "/v1/lifecycle/free-member";

test("removes the etcd member of an interrupted join, and audits its address", async () => {
  const api = await fakeApi({ unfinishedJoins: { free: async () => ok(["192.0.2.3"]) } });
  expect((await api.call("POST", PATH)).json["reason"]).toBe("not-in-service");
  recordBaseline(api.state, "role: controller\n");
  expect((await api.call("POST", PATH, { as: operatorCaller("readonly") })).status).toBe(403);
  const freed = await api.call("POST", PATH, { as: operatorCaller("operator") });
  expect([freed.status, freed.json]).toEqual([200, { freed: ["192.0.2.3"] }]);
  expect(api.state.audit.last().at(-1)?.outcome).toContain("192.0.2.3");
});

test("returns 409 while a member may still be joining, and 503 when etcd does not respond", async () => {
  for (const [code, status] of [
    ["joining", 409],
    ["etcd", 503],
  ] as const) {
    const api = await fakeApi({ unfinishedJoins: { free: async () => fail(code, "not now") } });
    recordBaseline(api.state, "role: controller\n");
    expect((await api.call("POST", PATH)).status).toBe(status);
  }
});
