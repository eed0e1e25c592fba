import { expect, test } from "bun:test";
import { fakeApi } from "../../test/support/fake-api.ts";

test("an applied document is stored without merge keys", async () => {
  const api = await fakeApi();
  await api.call("POST", "/v1/config", { json: { document: "<<: { role: single }\n" } });
  expect(api.fake.text("/etc/corium/config.yaml")).toBe("role: single\n");
});

test("an invalid document is refused with the positions of the text that was sent", async () => {
  const api = await fakeApi();
  const { status, json } = await api.call("POST", "/v1/config", { json: { document: "<<: { role: king }\n" } });
  expect([status, json["problems"]]).toMatchObject([400, [{ path: "role", column: 13 }]]);
});
