import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { afterEach, describe, expect, test } from "bun:test";
import { parse } from "yaml";
import { parseDocument } from "../../config/load.ts";
import { type FakeHost, fakeHost } from "../../test/support/fake-host.ts";
import { createFakeJoinToken } from "../../test/support/first-boot.ts";
import { type CctlResult, runCctl } from "../../test/support/run-cctl.ts";
import {
  type ReceivedRequest,
  type ScriptedResponse,
  type ScriptedNode,
  startScriptedNode,
} from "../../test/support/scripted-node.ts";

const { certificate } = await createOperatorCa({ commonName: "kubernetes", nowMs: Date.now(), random: realRandom });
const TOKEN = createFakeJoinToken("kubelet-bootstrap", certificate);
const CONFIG = "apiVersion: v1\nkind: Config\nusers: []\n";

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

const fakeController =
  (document: string) =>
  (request: ReceivedRequest): ScriptedResponse => {
    if (request.path === "/v1/health") return { body: { status: "ok" } };
    if (request.path === "/v1/config") return { body: { document, sha256: "", at: "", etag: "" } };
    if (request.path === "/v1/node") return { body: { overlay: [] } };
    if (request.path === "/v1/kubeconfigs") return { status: 404, body: { error: "not found" } };
    if (request.path.startsWith("/v1/kubeconfig")) {
      const warnings = request.path.includes("server=") ? ["the certificate does not name it"] : [];
      return { body: { kubeconfig: CONFIG, server: "https://192.0.2.10:6443", warnings } };
    }
    const { role } = JSON.parse(request.body) as { readonly role: string };
    return {
      body: { token: TOKEN, id: "ab12cd", role, server: "https://192.0.2.10:6443", expiresAt: "2026-01-31T12:00:00Z" },
    };
  };

const defaultDocument =
  "role: controller\ncluster: {name: shop, endpoint: 192.0.2.10, subjectAltNames: [a.example.com]}\n";

async function enrollController(
  document = defaultDocument,
): Promise<{ host: FakeHost; cctl: (line: string) => Promise<CctlResult> }> {
  node = await startScriptedNode(fakeController(document));
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const { address, fingerprint } = node;
  host.put("/home/ann/.corium/config.yaml", `nodes:\n  ${address}:\n    fingerprint: ${fingerprint}\n    name: n1\n`);
  return { host, cctl: (line) => runCctl(host, line.split(" ")) };
}

const sentRequests = (): string[] =>
  (node?.requests ?? [])
    .map(({ method, path, body }) => `${method} ${path} ${body}`.trim())
    .filter((line) => !line.includes("health"));

const EMERGENCY_NOTE =
  "cctl: note: this is the cluster's emergency key, which has full control and cannot be revoked; delete it after use\n";

describe("kubeconfig", () => {
  test.each([
    "--emergency --role view",
    "--emergency --lifetime 8h",
    "--emergency --user ann",
    "--user bob",
    "--user system:admin",
    "--user bob --role edit",
    "--lifetime 0d",
    "--lifetime 366d",
    "--lifetime soon",
  ])("rejects %s without a request", async (flags) => {
    const { cctl } = await enrollController();
    expect([(await cctl(`kubeconfig n1 ${flags}`)).status, sentRequests()]).toEqual([2, []]);
  });
});

describe("standard output", () => {
  test("contains only the kubeconfig", async () => {
    const { cctl } = await enrollController();
    expect(await cctl("kubeconfig n1 --emergency")).toMatchObject({ status: 0, out: CONFIG, err: EMERGENCY_NOTE });
  });

  test("contains only the token, and its expiry goes to stderr", async () => {
    const { cctl } = await enrollController();
    const result = await cctl("join-token n1 --role controller --expiry 30m");
    expect(result).toMatchObject({ status: 0, out: `${TOKEN}\n` });
    expect(result.err).toBe("token ab12cd lets a controller join the cluster until 2026-01-31T12:00:00Z\n");
    expect(sentRequests()).toEqual(['POST /v1/join-token {"role":"controller","expiry":"30m"}']);
  });

  test("contains only the node's response with -o json", async () => {
    const { cctl } = await enrollController();
    expect(JSON.parse((await cctl("join-token n1 -o json")).out)).toMatchObject({ id: "ab12cd", token: TOKEN });
  });
});

test("prints the kubeconfig even if the node warns about the certificate", async () => {
  const { cctl } = await enrollController();
  const result = await cctl("kubeconfig n1 --emergency --server 163.0.0.1:6443");
  expect([result.status, result.out, result.err]).toEqual([
    0,
    CONFIG,
    `${EMERGENCY_NOTE}cctl: warning: the certificate does not name it\n`,
  ]);
  expect(sentRequests()).toEqual(["GET /v1/kubeconfig?server=163.0.0.1%3A6443", "GET /v1/node"]);
});

test("writes a file with mode 0600, and refuses an existing file before creating a credential", async () => {
  const { host, cctl } = await enrollController();
  for (const command of ["kubeconfig --emergency", "join-token", "worker-config"]) {
    const file = `/home/ann/${command.split(" ")[0]}`;
    const result = await cctl(`${command} n1 --output-file ${file}`);
    expect([result.status, result.out, host.node(file)?.mode]).toEqual([0, "", 0o600]);
    const count = sentRequests().length;
    const again = await cctl(`${command} n1 --output-file ${file}`);
    expect([again.status, again.err, sentRequests().length]).toEqual([
      1,
      `cctl: ${file} already exists\n  hint: pass --force to overwrite it\n`,
      count,
    ]);
    expect((await cctl(`${command} n1 --to ${file} --force`)).status).toBe(0);
  }
  expect(host.text("/home/ann/kubeconfig")).toBe(CONFIG);
  expect(host.text("/home/ann/join-token")).toBe(`${TOKEN}\n`);
});

describe("worker-config", () => {
  const NO_INSTALL =
    "the document has no install section, so a machine that runs from the ISO will not install; to name its disk, pass --install-disk, such as --install-disk type=nvme\n";
  const INSTALLS_TO_NVME =
    "the worker installs to the blank disk that matches {type: nvme}; to name another, pass --install-disk\n";

  test.each([
    ["{disk: {type: nvme, serial: S1}, wipe: true}", "", { disk: { type: "nvme" } }],
    ["{disk: {type: nvme}, mirror: {type: ssd, serial: S2}}", "", { disk: { type: "nvme" }, mirror: { type: "ssd" } }],
    ["{disk: {type: nvme, serial: S1}, mirror: {type: nvme, serial: S2}}", "", undefined],
    ['{disk: {wwn: "0x5002538e40a1b2c3"}}', "", undefined],
    ["{disk: /dev/disk/by-id/ata-S1}", "", undefined],
    [
      "{disk: {type: nvme}, wipe: true}",
      " --install-disk serial=007,type=ssd",
      { disk: { serial: "007", type: "ssd" } },
    ],
    ["{disk: {type: nvme}}", " --install-disk /dev/disk/by-id/ata-W1", { disk: "/dev/disk/by-id/ata-W1" }],
  ])("takes from install %s%s only what suits another machine", async (install, flag, expected) => {
    const { cctl } = await enrollController(`${defaultDocument}install: ${install}\n`);
    const result = await cctl(`worker-config n1${flag}`);
    expect((parse(result.out) as { readonly install?: unknown }).install).toEqual(expected);
    expect(result.err === NO_INSTALL).toBe(expected === undefined);
  });

  test("carries over the site's settings, and names secret files instead of copying passwords", async () => {
    const sha256 = "a".repeat(64);
    const { cctl } = await enrollController(`${defaultDocument}dns: {servers: [192.0.2.53]}
time: {servers: [ntp.example.com]}
trust: {certificates: [${JSON.stringify(certificate)}]}
proxy: {https: "http://proxy.example.com:3128", user: shop, password: hunter2}
registries:
  - {host: "r.example.com:5000", user: a, passwordFrom: {url: "https://s.example.com/hunter3"}}
  - {host: q.example.com, user: b, passwordFrom: {file: /etc/corium/secrets/quay}}
  - {host: docker.io, mirrors: ["https://r.example.com:5000"]}
images: [{name: web, sha256: ${sha256}, url: "https://s.example.com/web.tar"}, {name: k0s, sha256: ${"b".repeat(64)}, seed: k.tar}]
`);
    const result = await cctl("worker-config n1");
    expect(parse(result.out)).toMatchObject({
      dns: { servers: ["192.0.2.53"] },
      time: { servers: ["ntp.example.com"] },
      trust: { certificates: [certificate] },
      proxy: { user: "shop", passwordFrom: { file: "/etc/corium/secrets/proxy-password" } },
      registries: [{ user: "a" }, { user: "b" }, { mirrors: ["https://r.example.com:5000"] }],
      images: [{ name: "web" }],
    });
    expect([...(result.err.match(/--secret \S+/g) ?? [])]).toEqual(
      ["proxy-password", "registry-r.example.com_5000", "quay"].map((name) => `--secret ${name}=FILE`),
    );
    expect(result.err).toContain("the image bundle k0s has no url");
    expect(result.out + result.err).not.toContain("hunter");
  });

  test("carries over the kubelet's directory", async () => {
    const { cctl } = await enrollController("role: controller\ncluster: {kubeletDirectory: /var/lib/kubelet}\n");
    expect((await cctl("worker-config n1")).out).toContain("kubeletDirectory: /var/lib/kubelet");
  });

  test("creates no token for an invalid disk", async () => {
    const { cctl } = await enrollController();
    expect((await cctl("worker-config n1 --install-disk nvme")).status).toBe(2);
    const result = await cctl("worker-config n1 --install-disk type=tape");
    expect([result.status, result.out, sentRequests()]).toEqual([1, "", ["GET /v1/config"]]);
    expect(result.err).toContain("install.disk");
  });

  test("prints a valid worker document without the controller's own settings", async () => {
    const { cctl } = await enrollController(
      `${defaultDocument}node: {name: n1, labels: {a: b}}\naddons: [{name: x, chart: "oci://r.example.com/x"}]\nha: {enabled: true, virtualIP: 192.0.2.10/24, interface: eth0, authPass: hunter2}\n`,
    );
    const result = await cctl("worker-config n1 --name w1 --label rack=a,zone=");
    expect([result.status, result.err]).toEqual([0, NO_INSTALL]);
    expect(parse(result.out)).toEqual({
      role: "worker",
      cluster: { name: "shop", endpoint: "192.0.2.10" },
      node: { name: "w1", labels: { rack: "a", zone: "" } },
      join: { token: TOKEN },
    });
    expect(parseDocument(result.out, { nowMs: Date.now() }).document?.role).toBe("worker");
    expect(result.out).not.toContain("hunter2");
  });

  test("works when the controller runs a document that only this release rejects", async () => {
    const { cctl } = await enrollController(`${defaultDocument}install: {disk: {type: nvme, serial: }}\n`);
    const result = await cctl("worker-config n1");
    expect([result.status, result.err]).toEqual([0, INSTALLS_TO_NVME]);
    expect(parse(result.out)).toMatchObject({ role: "worker", join: { token: TOKEN } });
  });

  test("includes network settings that differ from the defaults", async () => {
    const { cctl } = await enrollController(`${defaultDocument}network: {podCIDR: 10.200.0.0/16, cni: calico}\n`);
    const { network } = parse((await cctl("worker-config n1")).out) as { readonly network: unknown };
    expect(network).toEqual({ podCIDR: "10.200.0.0/16", cni: "calico" });
  });

  test("enables dual stack for a worker of a dual-stack cluster, which its kubelet needs to start", async () => {
    const network = "{dualStack: {enabled: true, IPv6podCIDR: 'fd00:2::/108', IPv6serviceCIDR: 'fd00:1::/108'}}";
    const { cctl } = await enrollController(`${defaultDocument}k0s: {patch: {spec: {network: ${network}}}}\n`);
    const result = await cctl("worker-config n1");
    expect([result.status, result.err]).toEqual([0, NO_INSTALL]);
    expect(parse(result.out)).toMatchObject({
      k0s: { patch: { spec: { network: { dualStack: { enabled: true, IPv6podCIDR: "fd00:2::/108" } } } } },
    });
  });

  test("prints no document and creates no token for an invalid name or label", async () => {
    const { cctl } = await enrollController();
    const named = await cctl("worker-config n1 --name under_score");
    expect([named.status, named.out]).toEqual([1, ""]);
    expect(named.err).toContain("node.name");
    expect(named.err).not.toContain(TOKEN);
    expect(sentRequests()).toEqual(["GET /v1/config"]);
    expect((await cctl("worker-config n1 --label rack")).status).toBe(2);
  });
});

test("an invalid token role is a usage error", async () => {
  const { cctl } = await enrollController();
  expect((await cctl("join-token n1 --role admin")).status).toBe(2);
  expect(sentRequests()).toEqual([]);
});

describe("status --document", () => {
  test("prints the running document without its secrets", async () => {
    const { cctl } = await enrollController(`x-login: &login hunter22 # was hunter21
corium:
  role: single
  registries: [{host: a.example, user: ann, password: *login}]
  backup: {enabled: false, s3: {secretAccessKey: hunter23}}
  addons: [{name: web, chart: 'oci://example.net/web', version: 1.0.0, values: {pin: hunter24}}]
`);
    const [text, json] = [await cctl("status n1 --document"), await cctl("status n1 --document -o json")];
    expect(text.out).toContain("password: <secret:registries[a.example].password>\n");
    expect(JSON.parse(json.out)).toMatchObject({ role: "single", addons: [{ name: "web" }] });
    expect(text.all + json.all).not.toContain("hunter");
    for (const more of ["n2", "--hardware", "--watch"])
      expect((await cctl(`status n1 --document ${more}`)).status).toBe(2);
  });

  test("refuses a document with a field of a newer release, which may be a secret", async () => {
    const { cctl } = await enrollController("role: single\nvault: {login: hunter22}\n");
    expect(await cctl("status n1 --document")).toMatchObject({ status: 1, all: expect.not.stringContaining("hunter") });
  });
});
