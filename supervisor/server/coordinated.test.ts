import { describe, expect, test } from "bun:test";
import type { FakeApi } from "../../test/support/fake-api.ts";
import { fakeApi, operatorCaller } from "../../test/support/fake-api.ts";
import { recordBaseline } from "../../test/support/in-service.ts";

const NODE_DOCUMENT =
  "role: controller\nnode: {name: n2}\naddons: [{name: old, chart: 'oci://r.example.com/old', version: 1.0.0}]\n";

async function apiInService(): Promise<FakeApi> {
  const api = await fakeApi();
  recordBaseline(api.state, NODE_DOCUMENT, { hostname: "n2" });
  return api;
}

const blocks = "addons: [{name: ingress, chart: 'oci://r.example.com/ingress', version: 1.0.0}]\n";

describe("POST /v1/config with blocks", () => {
  test("merges the blocks into the node's own document and applies the result", async () => {
    const api = await apiInService();
    await api.call("POST", "/v1/config", { json: { blocks, coordinated: true } });
    expect(api.applied).toMatchObject([{ isCoordinated: true, isDryRun: false }]);
    const { document } = api.services.config.parse(api.applied[0]?.text ?? "");
    expect([document?.node.name, document?.addons.map(({ name }) => name)]).toEqual(["n2", ["ingress"]]);
  });

  test.each([
    [{}, 400, "invalid-body"],
    [{ blocks, document: NODE_DOCUMENT }, 400, "invalid-body"],
    [{ blocks: "node: {name: n9}\n" }, 400, "blocks"],
    [{ blocks: "addons: [{}]\n" }, 400, "invalid-document"],
  ])("%j is refused with %d %s", async (json, status, reason) => {
    const api = await apiInService();
    const response = await api.call("POST", "/v1/config", { json });
    expect([response.status, response.json["reason"], api.applied]).toEqual([status, reason, []]);
  });

  test("is refused on a node that is not in service", async () => {
    const api = await fakeApi();
    const response = await api.call("POST", "/v1/config", { json: { blocks } });
    expect([response.status, response.json["reason"]]).toEqual([409, "no-baseline"]);
  });
});

describe("POST /v1/config with confirmWithin", () => {
  test("passes the duration to the apply in milliseconds", async () => {
    const api = await apiInService();
    await api.call("POST", "/v1/config", { json: { document: NODE_DOCUMENT, confirmWithin: "1m30s" } });
    expect(api.applied).toMatchObject([{ confirmWithinMs: 90_000 }]);
  });

  test.each(["", "30", "4s", "1h1s", "2 m"])(
    "rejects the duration %j with 400 and states the allowed range",
    async (confirmWithin) => {
      const api = await apiInService();
      const response = await api.call("POST", "/v1/config", { json: { document: NODE_DOCUMENT, confirmWithin } });
      expect([response.status, response.json["error"], api.applied]).toEqual([
        400,
        expect.stringContaining("between 5s and 1h"),
        [],
      ]);
    },
  );

  test("is refused before bootstrap, when there is nothing to roll back to", async () => {
    const api = await fakeApi();
    const response = await api.call("POST", "/v1/config", { json: { document: NODE_DOCUMENT, confirmWithin: "30s" } });
    expect([response.status, response.json["reason"], api.state.documents.list()]).toEqual([409, "no-baseline", []]);
  });
});

describe("POST /v1/operations/ID/confirm and cancel", () => {
  async function apiWithPendingApply(): Promise<{ api: FakeApi; id: string }> {
    const api = await apiInService();
    const started = api.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    if (!started.ok) throw new Error("busy");
    return { api, id: started.value.id };
  }

  test("pass the decision to the apply and return its outcome", async () => {
    const { api, id } = await apiWithPendingApply();
    api.outcome = { kind: "refused", status: 409, body: { error: "taken back", reason: "taken-back" } };
    expect(await api.call("POST", `/v1/operations/${id}/cancel`)).toMatchObject({
      status: 200,
      json: { cancelled: id },
    });
    api.outcome = { kind: "refused", status: 409, body: { error: "k0s did not come back", reason: "rolled-back" } };
    const failed = await api.call("POST", `/v1/operations/${id}/confirm`);
    expect([failed.status, failed.json["reason"]]).toEqual([409, "rolled-back"]);
    expect(api.resumed).toEqual([
      [id, "take-back"],
      [id, "confirm"],
    ]);
  });

  test.each(["readonly", "operator"] as const)(
    "refuse the role %s, and return 404 for an unknown operation",
    async (role) => {
      const { api, id } = await apiWithPendingApply();
      for (const verb of ["confirm", "cancel"]) {
        const as = operatorCaller(role);
        expect((await api.call("POST", `/v1/operations/${id}/${verb}`, { as })).status).toBe(403);
        expect((await api.call("POST", `/v1/operations/none/${verb}`)).status).toBe(404);
      }
      expect(api.resumed).toEqual([]);
    },
  );
});
