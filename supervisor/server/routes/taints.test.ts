import { describe, expect, test } from "bun:test";
import { ADMIN_KUBECONFIG_PATH } from "../../../k0s/paths.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { fakeKube } from "../../../test/support/fake-k0s/kube.ts";
import { FAKE_KUBECONFIG, fakeNodesApi } from "../../../test/support/fake-nodes-api.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

const PATH = "/v1/lifecycle/taints";
const REQUEST = { node: "w1", taints: ["gpu=x:NoSchedule"] };

async function controller() {
  const [api, kube] = [await fakeApi(), fakeKube("n1", "w1")];
  api.fake.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  Object.assign(api.fake, { http: fakeNodesApi(kube) });
  recordBaseline(api.state, "role: controller+worker\n", { hostname: "N1" });
  return { api, kube };
}

describe("POST /v1/lifecycle/taints", () => {
  test("sets a worker's taints and audits the change, but not in a dry run", async () => {
    const { api, kube } = await controller();
    const planned = await api.call("POST", `${PATH}?dryRun=true`, { json: REQUEST });
    expect(kube.nodes.get("w1")).toEqual({ isReady: true, annotations: {} });
    expect((await api.call("POST", PATH, { json: REQUEST })).json).toEqual(planned.json);
    expect(kube.nodes.get("w1")?.taints).toEqual([{ key: "gpu", value: "x", effect: "NoSchedule" }]);
    expect(api.state.audit.last().at(-1)).toMatchObject({ outcome: "Node w1: set taint gpu=x:NoSchedule" });
  });

  test("shows a taint that only the worker has recorded in a dry run, and removes it only if the request lists it", async () => {
    const { api, kube } = await controller();
    const taints = [{ key: "old", effect: "NoSchedule" }];
    kube.nodes.set("w1", { isReady: true, annotations: { "corium/taints": "old:NoSchedule" }, taints });
    const changesOf = async (query: string, more = {}) =>
      (await api.call("POST", `${PATH}${query}`, { json: { node: "w1", taints: [], ...more } })).json["changes"];
    const removal = [{ kind: "taint", action: "remove", text: "old:NoSchedule", needsController: true }];
    expect(await changesOf("?dryRun=true")).toEqual(removal);
    expect(await changesOf("")).toEqual([]);
    expect(await changesOf("", { formerTaints: ["old:NoSchedule"] })).toEqual(removal);
  });

  test.each([
    ["the controller's own Node", { ...REQUEST, node: "n1" }, 409],
    ["an unknown Node", { ...REQUEST, node: "w2" }, 404],
    ["a taint without an effect", { ...REQUEST, taints: ["gpu=x"] }, 400],
    ["two taints in one string", { ...REQUEST, taints: ["a:NoSchedule,b:NoSchedule"] }, 400],
  ])("refuses %s", async (_, json, status) => {
    const { api } = await controller();
    expect((await api.call("POST", PATH, { json })).status).toBe(status);
  });

  test("needs the admin role, because a taint can evict pods", async () => {
    const { api } = await controller();
    expect((await api.call("POST", PATH, { json: REQUEST, as: operatorCaller("operator") })).status).toBe(403);
  });
});
