import { expect, test } from "bun:test";
import { fakeApi } from "../../../test/support/fake-api.ts";
import { FAKE_NFT_TABLE } from "../../../test/support/fake-nft.ts";
import { startOpenApiPortDialogue } from "../../console/action-dialogue.ts";
import { playInputs } from "../../../test/support/play-dialogue.ts";
import { localAdminIdentity } from "../caller.ts";

const PATH = "/v1/firewall/open-api-port";

test("the console calls the route only after the node's name is typed", () => {
  const requestAfter = (...lines: string[]) => playInputs(startOpenApiPortDialogue("n1"), lines).last.request;
  expect([requestAfter(), requestAfter("y"), requestAfter("n1")]).toEqual([
    undefined,
    undefined,
    { method: "POST", path: PATH },
  ]);
});

test("opening the API port is recorded, even on a node that is not claimed, and refused without a firewall", async () => {
  const api = await fakeApi();
  const open = () => api.call("POST", PATH, { as: localAdminIdentity("console") });
  expect(await open()).toMatchObject({ status: 409, json: { reason: "no-firewall" } });
  expect(api.state.events.last()).toEqual([]);
  api.fake.put(FAKE_NFT_TABLE, "set recovery");
  expect(await open()).toMatchObject({ status: 200, json: { openForSeconds: 900 } });
  expect(api.state.events.last()).toMatchObject([{ kind: "firewall-opened", severity: "warning" }]);
});
