import { describe, expect, test } from "bun:test";
import { fakeApi, operator } from "../../test/support/fake-api.ts";
import { recordBaseline } from "../../test/support/in-service.ts";

async function inService() {
  const api = await fakeApi();
  recordBaseline(api.state, "role: single\n");
  const get = (path: string, held?: string, role: "readonly" | "admin" = "admin") =>
    api.call("GET", path, { as: operator(role), headers: held === undefined ? {} : { "if-none-match": held } });
  const etagOf = async (path: string, role?: "readonly"): Promise<string> =>
    (await get(path, undefined, role)).headers.get("etag") ?? "";
  return { ...api, get, etagOf };
}

describe("If-None-Match", () => {
  test.each(["/v1/config", "/v1/config/schema", "/v1/openapi.json"])(
    "%s was sent again to who held it",
    async (path) => {
      const { get, etagOf, call } = await inService();
      const etag = await etagOf(path);
      for (const held of [etag, `W/${etag}`, `"a,b", ${etag}`, `, ${etag} ,W/"b",`, "*"]) {
        const { status, headers, text } = await get(path, held);
        expect([held, status, headers.get("etag"), text]).toEqual([held, 304, etag, ""]);
      }
      for (const other of ['"other"', '"*"', '"a,*,b"', etag.replaceAll('"', ""), `x${etag}`, ""]) {
        expect([other, (await get(path, other)).status]).toEqual([other, 200]);
      }
      expect((await call("HEAD", path, { headers: { "if-none-match": etag } })).status).toBe(304);
    },
  );

  test("after an apply the document is sent; a refusal is never a 304", async () => {
    const { get, etagOf, state } = await inService();
    const etag = await etagOf("/v1/config");
    recordBaseline(state, "role: single\n# changed\n");
    expect((await get("/v1/config", etag)).json["document"]).toContain("changed");
    const { call } = await fakeApi();
    expect((await call("GET", "/v1/config", { headers: { "if-none-match": "*" } })).status).toBe(404);
  });

  test("the redacted document had the ETag of the whole one", async () => {
    const { get, etagOf } = await inService();
    const [whole, redacted] = [await etagOf("/v1/config"), await etagOf("/v1/config", "readonly")];
    expect((await get("/v1/config", redacted)).json["document"]).toBe("role: single\n");
    expect((await get("/v1/config", whole, "readonly")).json).toMatchObject({ document: "(redacted)", etag: whole });
    expect((await get("/v1/config", redacted, "readonly")).status).toBe(304);
  });

  test("the audit has who was sent the document, and not who was told that it is the same", async () => {
    const { get, etagOf, state } = await inService();
    await get("/v1/config", await etagOf("/v1/config"));
    expect(state.audit.last().map(({ route }) => route)).toEqual(["GET /v1/config"]);
  });

  test("an apply with * is only for a node without a document", async () => {
    const { call } = await fakeApi();
    const apply = () =>
      call("POST", "/v1/config", { json: { document: "role: single\n" }, headers: { "if-none-match": "*" } });
    expect((await apply()).status).toBe(200);
    expect(await apply()).toMatchObject({ status: 412, json: { reason: "has-document" } });
  });
});

test("If-Match takes the ETag that any role was given, until the next apply", async () => {
  const { call, etagOf, state, applied } = await inService();
  const etags = [await etagOf("/v1/config"), await etagOf("/v1/config", "readonly")];
  const apply = (etag: string) =>
    call("POST", "/v1/config", { json: { document: "role: single\n" }, headers: { "if-match": etag } });
  for (const etag of etags) await apply(etag);
  expect(applied).toHaveLength(2);
  recordBaseline(state, "role: single\n");
  for (const etag of etags) expect((await apply(etag)).status).toBe(412);
});
