import { expect, test } from "bun:test";
import { fakeApi } from "../../../test/support/fake-api.ts";
import { FAKE_NFT_TABLE } from "../../../test/support/fake-nft.ts";
import { startOpenApiPortDialogue, advancePowerOrRetryDialogue } from "../../console/action-dialogue.ts";
import { parseTypedLine } from "../../console/typed-line.ts";
import { localAdminIdentity } from "../caller.ts";

const PATH = "/v1/firewall/open-api-port";

test("the console calls the route only after the node's name is typed", () => {
  const { state, request } = startOpenApiPortDialogue("n1");
  if (state === undefined) throw new Error("the dialogue is over");
  const requestAfter = (line: string) => advancePowerOrRetryDialogue(state, parseTypedLine(line)).request;
  expect([request, requestAfter("y"), requestAfter("n1")]).toEqual([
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
