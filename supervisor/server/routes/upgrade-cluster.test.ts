import { expect, test } from "bun:test";
import { fakeApi } from "../../../test/support/fake-api.ts";
import { fakeK0s } from "../../../test/support/fake-k0s.ts";
import { fakeKube } from "../../../test/support/fake-k0s/kube.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

test("GET /v1/upgrade/cluster names the machine of each Node whose kubelet has reported", async () => {
  const kube = fakeKube("w1");
  const machineID = "5f".repeat(16);
  kube.nodes.set("w2", { isReady: undefined, annotations: {}, machineID });
  const api = await fakeApi({ programs: { k0s: fakeK0s({ isAlwaysUp: true, kube }).program } });
  recordBaseline(api.state, "role: single\n", { hostname: "n1" });
  const response = await api.call("GET", "/v1/upgrade/cluster");
  expect(response.json["nodes"]).toEqual([
    { name: "w1", ready: true },
    { name: "w2", ready: false, machineID },
  ]);
});
