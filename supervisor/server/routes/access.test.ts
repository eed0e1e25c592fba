import { describe, expect, test } from "bun:test";
import { KUBELET_DIRECTORIES } from "../../../config/kubernetes/kubelet-directory.ts";
import { parseJoinToken } from "../../../config/values/token.ts";
import { RENDER_VERSION } from "../../../apply/render-version.ts";
import { gunzipSync, gzipSync } from "node:zlib";
import { parse } from "yaml";
import { realRandom } from "../../../lib/host/random.ts";
import { createLegacyServerCertificate } from "../../../test/support/mint-server.ts";
import { fakeK0s } from "../../../test/support/fake-k0s.ts";
import { fakeKubeconfig, TOKEN_SECRET } from "../../../test/support/fake-k0s/access.ts";
import type { FakeApi } from "../../../test/support/fake-api.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { recordRestoreTime } from "../../../state/restored.ts";

const CONTROLLER = "role: controller\nnode: {name: n1}\ncluster: {name: shop, endpoint: api.example.com}\n";

async function createNode(text: string | undefined = CONTROLLER, addresses = {}) {
  const asked: { argv: readonly string[] } = { argv: [] };
  const k0s = fakeK0s({ on: { "*": ({ argv }) => void (asked.argv = argv) } });
  const api = await fakeApi({ programs: { k0s: k0s.program } });
  if (text === "") return { api, k0s, asked };
  const document = api.state.documents.add({ text, atMs: 1, requester: { kind: "document" }, origin: "apply" });
  api.state.baseline.set({
    document,
    hostname: "n1",
    machineId: "m",
    addresses,
    k0sVersion: "v1.36.3+k0s.2",
    inputHash: "x",
    renderVersion: RENDER_VERSION,
    secretFingerprints: {},
    rendered: {},
    atMs: 1,
  });
  return { api, k0s, asked };
}

/** Returns everything that someone could read later: the audit log, the events and the host calls. */
const recordedOutput = (api: FakeApi): string =>
  JSON.stringify([api.state.audit.last(), api.state.events.last(), api.fake.calls]);

describe("GET /v1/kubeconfig", () => {
  test.each([
    ["the endpoint", CONTROLLER, {}, "https://api.example.com:6443"],
    [
      "the recorded address where there is no endpoint",
      "role: controller\n",
      { apiAddress: "192.0.2.5" },
      "https://192.0.2.5:6443",
    ],
    ["an IPv6 address", "role: controller\n", { apiAddress: "2001:db8::5" }, "https://[2001:db8::5]:6443"],
    ["the address from k0s when no other is known", "role: single\n", {}, "https://10.0.0.4:6443"],
  ])("points to %s", async (_, text, addresses, server) => {
    const { api } = await createNode(text, addresses);
    const response = await api.call("GET", "/v1/kubeconfig");
    expect([response.status, response.json["server"]]).toEqual([200, server]);
    expect(String(response.json["kubeconfig"])).toContain(`server: ${server}\n`);
    expect(response.headers.get("cache-control")).toBe("no-store");
  });

  test.each([
    ["vpn.example.com", "https://vpn.example.com:6443"],
    ["192.0.2.9:7000", "https://192.0.2.9:7000"],
    ["https://192.0.2.9:443", "https://192.0.2.9"],
    ["2001:db8::9", "https://[2001:db8::9]:6443"],
  ])("points to the requested server %s", async (server, shown) => {
    const { api } = await createNode();
    const response = await api.call("GET", `/v1/kubeconfig?server=${encodeURIComponent(server)}`);
    expect(response.json["server"]).toBe(shown);
  });

  test.each(["", "http://a", "a/b", "a b", "user@a", "a:b", "a:99999", "https://a?b", "$(id)"])(
    "rejects the server %j without running k0s",
    async (server) => {
      const { api, asked } = await createNode();
      const response = await api.call("GET", `/v1/kubeconfig?server=${encodeURIComponent(server)}`);
      expect([response.status, response.json["reason"], asked.argv]).toEqual([400, "invalid-query", []]);
    },
  );

  test("warns about an address that the certificate lacks, and names the field that adds it", async () => {
    const { api } = await createNode();
    const { certificate } = await createLegacyServerCertificate({
      hostname: "api.example.com",
      nowMs: Date.now(),
      random: realRandom,
    });
    api.fake.put("/var/lib/k0s/pki/server.crt", certificate);
    const elsewhere = await api.call("GET", "/v1/kubeconfig?server=163.0.0.1");
    expect(String(elsewhere.json["warnings"])).toMatch(/is not valid for 163\.0\.0\.1.*cluster\.subjectAltNames/);
    const named = await api.call("GET", "/v1/kubeconfig");
    expect(named.json["warnings"]).toEqual([]);
  });

  test("names the current context after the cluster", async () => {
    const { json } = await (await createNode()).api.call("GET", "/v1/kubeconfig");
    expect(json["kubeconfig"]).toMatch(/^current-context: shop-[\da-f]{8}$/m);
  });

  test("audits who fetched it and never records its content", async () => {
    const { api } = await createNode();
    await api.call("GET", "/v1/kubeconfig", { as: operatorCaller("admin") });
    expect(api.state.audit.last().at(-1)).toMatchObject({ route: "GET /v1/kubeconfig", requester: { name: "alice" } });
    expect(recordedOutput(api)).not.toContain(TOKEN_SECRET);
  });
});

describe("POST /v1/join-token", () => {
  test.each(["worker", "controller"] as const)(
    "creates a token for a %s and audits its ID but not the token",
    async (role) => {
      const { api, asked } = await createNode();
      const response = await api.call("POST", "/v1/join-token", { json: { role, expiry: "90m" } });
      expect(response.json).toMatchObject({ id: "ab12cd", role, server: "https://api.example.com:6443" });
      expect(asked.argv).toEqual(["/usr/bin/k0s", "token", "create", "--role", role, "--expiry", "5400s"]);
      expect(response.headers.get("cache-control")).toBe("no-store");
      expect(api.state.audit.last().at(-1)).toMatchObject({
        route: "POST /v1/join-token",
        outcome: `${role} join token ab12cd, valid for 90m`,
      });
      expect(recordedOutput(api)).not.toContain(String(response.json["token"]));
      expect(recordedOutput(api)).not.toContain(TOKEN_SECRET);
    },
  );

  test.each([...KUBELET_DIRECTORIES])("tells a joining node that the cluster uses %s", async (directory) => {
    const { api } = await createNode(`role: controller\ncluster: { kubeletDirectory: ${directory} }\n`);
    const { json } = await api.call("POST", "/v1/join-token", { json: { role: "worker" } });
    expect(parseJoinToken(String(json["token"]))?.kubeletDirectory).toBe(directory);
  });

  test("tells a joining node about the cluster's last restore", async () => {
    const { api } = await createNode("role: controller\n");
    recordRestoreTime(api.state.meta, 7);
    const { json } = await api.call("POST", "/v1/join-token", { json: { role: "controller" } });
    expect(parseJoinToken(String(json["token"]))?.restoredAtMs).toBe(7);
  });

  test("with HA, returns a valid token that points to the virtual IP instead of this controller", async () => {
    const ha = "ha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: x}\n";
    const { api, k0s } = await createNode(`role: controller\ncluster: {endpoint: 192.0.2.100}\n${ha}`);
    for (const [role, user, port] of [
      ["worker", "kubelet-bootstrap", 6443],
      ["controller", "controller-bootstrap", 9443],
    ] as const) {
      const own = fakeKubeconfig(`https://192.0.2.11:${port}`, user);
      k0s.on("token create", `${gzipSync(own).toString("base64")}\n`);
      const response = await api.call("POST", "/v1/join-token", { json: { role } });
      expect(response.json).toMatchObject({ id: "ab12cd", role, server: `https://192.0.2.100:${port}` });
      const token = gunzipSync(Buffer.from(String(response.json["token"]), "base64")).toString();
      // Only the server address differs, apart from the cluster's settings.
      const shared = own.replace("192.0.2.11", "192.0.2.100");
      const extension = expect.objectContaining({ inherited: {} });
      expect(parse(token)).toEqual({ ...parse(shared), extensions: [{ name: "corium", extension }] });
    }
  });

  test.each(["25h", "0s", "59s", "", "1d", "-1h", "24h1s"])(
    "rejects the expiry %j without running k0s",
    async (expiry) => {
      const { api, asked } = await createNode();
      const response = await api.call("POST", "/v1/join-token", { json: { role: "worker", expiry } });
      expect([response.status, asked.argv]).toEqual([400, []]);
    },
  );

  test("defaults the expiry to one hour, and rejects a missing or unknown role", async () => {
    const { api, asked } = await createNode();
    expect((await api.call("POST", "/v1/join-token", { json: {} })).status).toBe(400);
    expect((await api.call("POST", "/v1/join-token", { json: { role: "admin" } })).status).toBe(400);
    await api.call("POST", "/v1/join-token", { json: { role: "worker" } });
    expect(asked.argv.at(-1)).toBe("3600s");
  });

  test("refuses on a single-node cluster, and passes on a refusal from k0s", async () => {
    const single = await createNode("role: single\n");
    const refused = await single.api.call("POST", "/v1/join-token", { json: { role: "worker" } });
    expect([refused.status, refused.json["reason"], single.asked.argv]).toEqual([409, "not-joinable", []]);
    expect(refused.json["error"]).toContain("nodes cannot join a single-node cluster");
    const { api, k0s } = await createNode();
    const stderr = "Error: refusing to create token: cannot join controller into current storage\n";
    k0s.on("token create", { exitCode: 1, stderr });
    const kine = await api.call("POST", "/v1/join-token", { json: { role: "controller" } });
    expect([kine.status, kine.json["reason"]]).toEqual([409, "not-joinable"]);
    expect(kine.json["error"]).toContain("cannot join controller into current storage");
  });

  test("returns 503 when k0s is down or prints something unexpected, without leaking the output", async () => {
    const { api, k0s } = await createNode();
    k0s.on("*", { exitCode: 1, stderr: 'Error: status: can\'t get "status"\n' });
    expect((await api.call("POST", "/v1/join-token", { json: { role: "worker" } })).status).toBe(503);
    expect((await api.call("GET", "/v1/kubeconfig")).status).toBe(503);
    k0s.on("token create", "not-a-token-but-secret");
    const odd = await api.call("POST", "/v1/join-token", { json: { role: "worker" } });
    expect([odd.status, odd.text.includes("not-a-token-but-secret")]).toEqual([503, false]);
  });
});

describe("the kubeconfig and join token routes", () => {
  test.each([
    ["a worker", "role: worker", 409, "not-a-controller"],
    ["a node that is not in service", "", 409, "not-in-service"],
  ])("are refused on %s", async (_, text, status, reason) => {
    const { api, asked } = await createNode(text);
    if (text !== "") {
      const document = { ...api.services.config.parse(CONTROLLER).document, role: "worker" } as never;
      Object.assign(api.services.config, { parse: () => ({ findings: [], document }) });
    }
    for (const response of [
      await api.call("GET", "/v1/kubeconfig"),
      await api.call("POST", "/v1/join-token", { json: { role: "worker" } }),
    ]) {
      expect([response.status, response.json["reason"]]).toEqual([status, reason]);
    }
    expect(asked.argv).toEqual([]);
  });

  test.each(["readonly", "operator"] as const)("refuse the role %s", async (role) => {
    const { api, asked } = await createNode();
    const as = operatorCaller(role);
    expect((await api.call("GET", "/v1/kubeconfig", { as })).status).toBe(403);
    expect((await api.call("POST", "/v1/join-token", { as, json: { role: "worker" } })).status).toBe(403);
    expect(asked.argv).toEqual([]);
  });
});
