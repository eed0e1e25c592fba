import { describe, expect, test } from "bun:test";
import { stringify } from "yaml";
import { RENDER_VERSION } from "../../../apply/render-version.ts";
import { parseDocument } from "../../../config/load.ts";
import { K0S_CONFIG_PATH } from "../../../k0s/paths.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { type FakeApi, fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { deriveWireguardPublicKey } from "../../../wireguard/key.ts";
import { planWireguard } from "../../../wireguard/plan.ts";
import { overlayPrivateKeyPath, WIREGUARD_KEY_DIRECTORY } from "../../../wireguard/render.ts";
import { wireguardExecutors } from "../../../wireguard/run-steps.ts";

const unused = async () => fail("ENOSYS", "not in this test");
const liveApi = () => fakeApi({ install: { offers: unused, validate: unused } });

function putInService({ state }: FakeApi, text: string): void {
  const document = state.documents.add({ text, atMs: 1, requester: { kind: "document" }, origin: "apply" });
  const node = { hostname: "n1", machineId: "m", addresses: {}, k0sVersion: "v1.36.3+k0s.2", atMs: 1 };
  const rendering = { inputHash: "x", renderVersion: RENDER_VERSION, secretFingerprints: {}, rendered: {} };
  state.baseline.set({ document, ...node, ...rendering });
}

describe("POST /v1/overlay/NAME/key", () => {
  const requestKey = async (api: FakeApi, name = "wg0") => {
    const { status, json } = await api.call("POST", `/v1/overlay/${name}/key`);
    return [status, json["publicKey"] ?? json["reason"]];
  };

  test("generates one key without running any program, and the first boot keeps it after a reboot", async () => {
    const api = await fakeApi();
    const [first, second] = await Promise.all([requestKey(api), requestKey(api)]);
    expect(api.fake.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
    api.fake.boot();
    const privateKey = api.fake.text(overlayPrivateKeyPath("wg0")) ?? "";
    expect([first, second]).toEqual([[200, deriveWireguardPublicKey(privateKey)], first]);
    expect(JSON.stringify(api.state.audit.last())).not.toContain(privateKey.trim());
    const text = "role: single\nwireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true}]\n";
    const { document } = parseDocument(text, { nowMs: 0 });
    const [step] = document === undefined ? [] : planWireguard(document).steps;
    if (step?.kind !== "wireguard:key") throw new Error("no key step");
    const context = { host: api.fake, secrets: new Map(), report: () => undefined };
    expect(await wireguardExecutors["wireguard:key"].check(step, context)).toEqual(ok("done"));
  });

  test.each(["running", "done"] as const)("generates none that an installer would miss (%s)", async (state) => {
    const api = await liveApi();
    const before = await requestKey(api);
    api.bootstrap = state;
    expect([await requestKey(api), await requestKey(api, "wg1")]).toEqual([before, [409, "busy"]]);
  });

  test("returns the existing key of a node in service, and creates none", async () => {
    const api = await fakeApi();
    const before = await requestKey(api);
    putInService(api, "role: single\n");
    expect([await requestKey(api), await requestKey(api, "wg1")]).toEqual([before, [404, "no-overlay"]]);
    expect(api.fake.text(overlayPrivateKeyPath("wg1"))).toBeUndefined();
  });

  test("writes nothing for an invalid name, a dry run or a caller who is not an admin", async () => {
    const api = await fakeApi();
    expect(await requestKey(api, "a%2F..%2Fb")).toEqual([400, "invalid-name"]);
    expect((await api.call("POST", "/v1/overlay/wg0/key?dryRun=true")).status).toBe(400);
    expect((await api.call("POST", "/v1/overlay/wg0/key", { as: operatorCaller("operator") })).status).toBe(403);
    expect(api.fake.paths(WIREGUARD_KEY_DIRECTORY.path)).toEqual([]);
  });
});

describe("GET /v1/ha/password", () => {
  const FILE = "/etc/corium/secrets/vrrp";
  const controller = (password: string): string =>
    `role: controller\ncluster: {endpoint: 192.0.2.10}\nha: {enabled: true, virtualIP: 192.0.2.10/24, ${password}}\n`;
  const FROM_FILE = controller(`authPassFrom: {file: ${FILE}}`);
  const requestPassword = async (api: FakeApi) => {
    const { status, json } = await api.call("GET", "/v1/ha/password");
    return [status, json["password"] ?? json["reason"]];
  };

  test("returns an inline password to admins only, and audits that without the password", async () => {
    const api = await fakeApi();
    putInService(api, controller("authPass: hunter2"));
    expect((await api.call("GET", "/v1/ha/password", { as: operatorCaller("operator") })).status).toBe(403);
    expect(await requestPassword(api)).toEqual([200, "hunter2"]);
    expect(api.state.audit.last(1)).toMatchObject([{ route: "GET /v1/ha/password", status: 200 }]);
    expect(JSON.stringify(api.state.audit.last())).not.toContain("hunter2");
  });

  test("reads the file of a controller that is not in service yet, if it holds a valid password", async () => {
    const api = await fakeApi();
    expect(await requestPassword(api)).toEqual([404, "no-ha"]);
    api.own = { kind: "found", text: FROM_FILE, origin: "apply" };
    expect(await requestPassword(api)).toEqual([409, "secret-missing"]);
    api.fake.put(FILE, "the contents of some other file\n");
    expect(await requestPassword(api)).toEqual([409, "secret-missing"]);
    api.fake.put(FILE, "hunter2\n");
    expect(await requestPassword(api)).toEqual([200, "hunter2"]);
  });

  test("returns the password in use when the file has changed since", async () => {
    const api = await fakeApi();
    putInService(api, FROM_FILE);
    api.fake.put(FILE, "changed\n");
    const keepalived = { vrrpInstances: [{ authPass: "12345678" }] };
    api.fake.put(K0S_CONFIG_PATH, stringify({ spec: { network: { controlPlaneLoadBalancing: { keepalived } } } }));
    expect(await requestPassword(api)).toEqual([200, "12345678"]);
  });

  test("is not found on a node without ha", async () => {
    const api = await fakeApi();
    putInService(api, "role: single\n");
    expect(await requestPassword(api)).toEqual([404, "no-ha"]);
  });
});

describe("secrets without a document", () => {
  const json = { secrets: { "join-token": "abc" } };

  test.each(["running", "failed"] as const)("are stored on an installed node whose bootstrap is %s", async (state) => {
    const api = await fakeApi();
    api.bootstrap = state;
    expect((await api.call("POST", "/v1/config", { json })).json["status"]).toBe("applied");
    expect([api.fake.text("/etc/corium/secrets/join-token"), api.pokes.count]).toEqual(["abc", 1]);
  });

  test.each(["running", "done"] as const)(
    "are refused, like a document, by a live system that would lose them (%s)",
    async (state) => {
      const api = await liveApi();
      api.bootstrap = state;
      for (const body of [json, { document: "role: single\n" }]) {
        const response = await api.call("POST", "/v1/config", { json: body });
        expect([response.status, response.json["reason"], api.pokes.count]).toEqual([409, "busy", 0]);
      }
    },
  );
});
