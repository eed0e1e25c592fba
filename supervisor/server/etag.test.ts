import { describe, expect, test } from "bun:test";
import { fakeApi, operatorCaller } from "../../test/support/fake-api.ts";
import { recordBaseline } from "../../test/support/in-service.ts";

async function apiInService() {
  const api = await fakeApi();
  recordBaseline(api.state, "role: single\n");
  const get = (path: string, cachedEtag?: string, role: "readonly" | "admin" = "admin") =>
    api.call("GET", path, {
      as: operatorCaller(role),
      headers: cachedEtag === undefined ? {} : { "if-none-match": cachedEtag },
    });
  const etagOf = async (path: string, role?: "readonly"): Promise<string> =>
    (await get(path, undefined, role)).headers.get("etag") ?? "";
  return { ...api, get, etagOf };
}

describe("If-None-Match", () => {
  test.each(["/v1/config", "/v1/config/schema", "/v1/openapi.json"])(
    "%s returns 304 when the ETag matches",
    async (path) => {
      const { get, etagOf, call } = await apiInService();
      const etag = await etagOf(path);
      for (const cachedEtag of [etag, `W/${etag}`, `"a,b", ${etag}`, `, ${etag} ,W/"b",`, "*"]) {
        const { status, headers, text } = await get(path, cachedEtag);
        expect([cachedEtag, status, headers.get("etag"), text]).toEqual([cachedEtag, 304, etag, ""]);
      }
      for (const other of ['"other"', '"*"', '"a,*,b"', etag.replaceAll('"', ""), `x${etag}`, ""]) {
        expect([other, (await get(path, other)).status]).toEqual([other, 200]);
      }
      expect((await call("HEAD", path, { headers: { "if-none-match": etag } })).status).toBe(304);
    },
  );

  test("returns the document again after an apply, and never turns an error into a 304", async () => {
    const { get, etagOf, state } = await apiInService();
    const etag = await etagOf("/v1/config");
    recordBaseline(state, "role: single\n# changed\n");
    expect((await get("/v1/config", etag)).json["document"]).toContain("changed");
    const { call } = await fakeApi();
    expect((await call("GET", "/v1/config", { headers: { "if-none-match": "*" } })).status).toBe(404);
  });

  test("gives the redacted and the full document different ETags", async () => {
    const { get, etagOf } = await apiInService();
    const [whole, redacted] = [await etagOf("/v1/config"), await etagOf("/v1/config", "readonly")];
    expect((await get("/v1/config", redacted)).json["document"]).toBe("role: single\n");
    expect((await get("/v1/config", whole, "readonly")).json).toMatchObject({ document: "(redacted)", etag: whole });
    expect((await get("/v1/config", redacted, "readonly")).status).toBe(304);
  });

  test("audits a read that returns the document, but not a 304", async () => {
    const { get, etagOf, state } = await apiInService();
    await get("/v1/config", await etagOf("/v1/config"));
    expect(state.audit.last().map(({ route }) => route)).toEqual(["GET /v1/config"]);
  });

  test("accepts an apply with * only on a node without a document", async () => {
    const { call } = await fakeApi();
    const apply = () =>
      call("POST", "/v1/config", { json: { document: "role: single\n" }, headers: { "if-none-match": "*" } });
    expect((await apply()).status).toBe(200);
    expect(await apply()).toMatchObject({ status: 412, json: { reason: "has-document" } });
  });
});

test("If-Match accepts the ETag given to any role until the next apply", async () => {
  const { call, etagOf, state, applied } = await apiInService();
  const etags = [await etagOf("/v1/config"), await etagOf("/v1/config", "readonly")];
  const apply = (etag: string) =>
    call("POST", "/v1/config", { json: { document: "role: single\n" }, headers: { "if-match": etag } });
  for (const etag of etags) await apply(etag);
  expect(applied).toHaveLength(2);
  recordBaseline(state, "role: single\n");
  for (const etag of etags) expect((await apply(etag)).status).toBe(412);
});
