import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { realRandom } from "../../../lib/host/random.ts";
import { createOperatorCa } from "../../../lib/pki/issue.ts";
import { isOperationFinished } from "../../../api/records.ts";
import { type FakeApi, fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { fakeK0s } from "../../../test/support/fake-k0s.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const DOCUMENT = `role: single
node: {name: n1}
network: {cni: custom, handover: {mode: manual, stack: cni}}
manifests: [{name: cni, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}]}]
`;
const FILE = "/var/lib/k0s/manifests/cni/a.yaml";

let api: FakeApi;
async function createNode(document?: string): Promise<FakeApi> {
  api = await fakeApi({
    programs: { k0s: fakeK0s({ slowness: 0 }).program },
    files: { [FILE]: "a" },
    units: { "k0scontroller.service": { activeState: "active", mainPid: 9, isEnabled: true } },
  });
  if (document !== undefined) recordBaseline(api.state, document);
  return api;
}
afterEach(() => expect(api.state.operations.running()).toBeUndefined());

describe("POST /v1/handover", () => {
  test("works on a controller whose document has an expired operator CA", async () => {
    const nowMs = Date.UTC(2026, 0, 1);
    const { certificate } = await createOperatorCa({ commonName: "ops", nowMs, random: realRandom });
    await createNode(`${DOCUMENT}api:\n  operatorCA: |\n    ${certificate.trim().replaceAll("\n", "\n    ")}\n`);
    api.fake.setNow(Date.UTC(2040, 0, 1));
    const dry = await api.call("POST", "/v1/handover?dryRun=true", { json: {} });
    expect([dry.status, dry.json["status"]]).toEqual([200, "planned"]);
  });

  test("returns the plan for a dry run, and otherwise starts an audited operation", async () => {
    await createNode(DOCUMENT);
    const dry = await api.call("POST", "/v1/handover?dryRun=true", { json: {} });
    expect([dry.status, dry.json]).toMatchObject([
      200,
      { status: "planned", stack: "cni", keptAt: "/var/lib/k0s/handed-over/cni", restarts: ["k0scontroller"] },
    ]);
    expect([api.state.operations.list(), api.fake.text(FILE)]).toEqual([[], "a"]);

    const response = await api.call("POST", "/v1/handover", { as: operatorCaller("admin"), json: {} });
    expect([response.status, response.json["status"]]).toEqual([202, "handing-over"]);
    const id = String(response.json["operation"]);
    for (;;) {
      const operation = api.state.operations.get(id);
      if (operation !== undefined && isOperationFinished(operation.phase)) break;
      await Bun.sleep(1);
    }
    expect(api.state.operations.get(id)).toMatchObject({ phase: "succeeded", requester: { kind: "operator" } });
    expect(api.fake.text(FILE)).toBeUndefined();
    expect(api.state.audit.last().at(-1)).toMatchObject({ route: "POST /v1/handover", status: 202 });
    expect((await api.call("POST", "/v1/handover", { json: {} })).json["status"]).toBe("unchanged");
  });

  test.each([
    ["before bootstrap", undefined, "not-in-service"],
    ["on a worker", "role: worker\njoin: {tokenFrom: {file: /run/token}}\n", "not-a-controller"],
    ["without anything to hand over", "role: single\n", "no-handover"],
    ["in mode disabled", DOCUMENT.replace("manual", "disabled"), "handover-disabled"],
  ])("returns 409 with the reason %s", async (_, document, reason) => {
    await createNode(document);
    const response = await api.call("POST", "/v1/handover", { json: {} });
    expect([response.status, response.json["reason"]]).toEqual([409, reason]);
    expect(api.fake.text(FILE)).toBe("a");
  });

  test("requires the admin role, a valid query and an empty body", async () => {
    await createNode(DOCUMENT);
    expect((await api.call("POST", "/v1/handover", { as: operatorCaller("operator"), json: {} })).status).toBe(403);
    expect((await api.call("POST", "/v1/handover?dryRun=maybe", { json: {} })).status).toBe(400);
    expect((await api.call("POST", "/v1/handover", { json: { stack: "cni" } })).status).toBe(400);
    expect(api.fake.text(FILE)).toBe("a");
  });

  test("returns 409 naming a running operation, and blocks a reboot while it runs itself", async () => {
    await createNode(DOCUMENT);
    const input = { requester: { kind: "local" }, version: "1", atMs: 1 } as const;
    for (const [kind, path] of [
      ["drain", "/v1/handover"],
      ["handover", "/v1/lifecycle/reboot"],
    ] as const) {
      const started = api.state.operations.begin({ kind, ...input });
      if (!started.ok) throw new Error("busy");
      const response = await api.call("POST", path, { json: {} });
      expect([response.status, response.json["reason"], response.json["operation"]]).toEqual([
        409,
        "busy",
        started.value.id,
      ]);
      api.state.operations.end(started.value.id, { phase: "succeeded" }, 2);
    }
  });
});
