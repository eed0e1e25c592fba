import { expect, test } from "bun:test";
import { Ajv2020 } from "ajv/dist/2020.js";
import { parse } from "yaml";
import { buildClusterFileText, fakeMeshPublicKey } from "../../test/support/cluster-files.ts";
import { parseClusterFile } from "../../config/cluster/load.ts";
import { fakeHost, type FakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { parseDocument } from "../../config/load.ts";

const stdin = buildClusterFileText(4);
const RENDER = ["cluster", "render", "-f", "-", "--out", "/out"];
const RECORD = "/home/ann/.corium/clusters/harbour.json";

async function read(host: FakeHost, path: string): Promise<string | undefined> {
  const text = await host.files.readText(path);
  return text.ok ? text.value : undefined;
}

test("cluster init writes a valid file and never overwrites one", async () => {
  const host = fakeHost();
  const init = ["cluster", "init", "--output-file", "/c.yaml"];
  expect((await runCctl(host, init, { home: "" })).status).toBe(0);
  expect((await runCctl(host, init)).err).toContain("/c.yaml already exists");
  const validated = await runCctl(host, ["validate", "-"], { stdin: (await read(host, "/c.yaml")) ?? "" });
  expect(validated).toMatchObject({ status: 0, all: "standard input: valid: cluster my-cluster with 4 machines\n" });
});

test("cluster init writes a destination for the volumes of every machine", async () => {
  const host = fakeHost();
  const { out } = await runCctl(host, ["cluster", "init", "--output-file", "-"]);
  const machines = parseClusterFile(out, { nowMs: 0 }).cluster?.machines ?? [];
  expect(machines.map(({ settings }) => settings.backup?.volumes !== undefined)).toEqual([true, true, true, true]);
});

test("the firewall of cluster init admits operators from any subnet, and only its machines as members", async () => {
  const host = fakeHost();
  const { out } = await runCctl(host, ["cluster", "init", "--output-file", "-"]);
  expect((await runCctl(host, RENDER, { stdin: out })).status).toBe(0);
  expect(parseDocument((await read(host, "/out/worker-1.yaml")) ?? "", { nowMs: 0 }).document?.firewall).toEqual({
    operators: ["0.0.0.0/0", "::/0"],
    members: ["192.0.2.11/32", "192.0.2.12/32", "192.0.2.13/32", "192.0.2.21/32"],
  });
});

test("cluster init writes the schema where the file's modeline points, and keeps one that differs", async () => {
  const host = fakeHost();
  await host.files.mkdir("/sites", { mode: 0o755 });
  const init = (file: string) => runCctl(host, ["cluster", "init", "--output-file", file]);
  await init("/sites/a.yaml");
  expect(host.text("/sites/a.yaml")).toStartWith("# yaml-language-server: $schema=corium.schema.json\n");
  expect(host.text("/sites/corium.schema.json")).toBe((await runCctl(host, ["schema"])).out);
  expect(await init("/sites/b.yaml")).toMatchObject({ status: 0, err: "" });
  host.put("/sites/corium.schema.json", "{}");
  expect((await init("/sites/c.yaml")).err).toContain("cctl schema > /sites/corium.schema.json");
  expect(host.text("/sites/corium.schema.json")).toBe("{}");
  host.put("/my sites/corium.schema.json", "{}");
  expect((await init("/my sites/a.yaml")).err).toContain("cctl schema > '/my sites/corium.schema.json'");
  expect((await init("-")).out).not.toContain("$schema");
});

test.each(["", "/home/ann"])("cluster render needs no store and creates none, with HOME=%p", async (home) => {
  const host = fakeHost();
  const { status, err } = await runCctl(host, RENDER, { stdin, home });
  expect(status).toBe(0);
  expect(err).toContain("not known yet: m0, m1, m2, m3");
  expect(await host.files.stat("/out/m3.yaml")).toMatchObject({ value: { mode: 0o600 } });
  expect(await read(host, RECORD)).toBeUndefined();
});

test("cluster render leaves a machine with only a mac out of the firewall's members, and says so", async () => {
  const host = fakeHost();
  const render = (controller: string, worker: string) =>
    runCctl(host, RENDER, {
      stdin: `all: { cluster: { endpoint: 192.0.2.11 }, firewall: { operators: [0.0.0.0/0] } }
machines: [{ name: c1, role: controller, ${controller} }, { name: w1, role: worker, ${worker} }]`,
    });
  const [address, mac] = ["address: 192.0.2.11", 'mac: "52:54:00:00:00:21"'];
  expect(await render(address, mac)).toMatchObject({ status: 0, err: expect.stringMatching(/block .* yet: w1\n/) });
  expect(parse((await read(host, "/out/w1.yaml")) ?? "").firewall.members).toEqual(["192.0.2.11"]);
  expect((await render(address, "address: w1.example.net")).err).toContain("needs the IP address of w1");
  expect((await render('mac: "52:54:00:00:00:11"', mac)).err).toContain("needs the IP address of c1");
});

test("cluster render uses and extends the record, and does not write its password", async () => {
  const host = fakeHost();
  const m1 = { meshAddress: "10.9.5.5", meshPublicKey: fakeMeshPublicKey("m1"), later: 1 };
  const record = { founder: "m1", vrrpPassword: "s3cr3t99", later: 2, machines: { m1 } };
  await host.files.write(RECORD, JSON.stringify(record), { mode: 0o600 });
  expect((await runCctl(host, RENDER, { stdin })).out).toContain("/out/m1.yaml (creates the cluster)");
  expect(await read(host, "/out/m0.yaml")).toContain("10.9.5.5/32");
  expect(await read(host, "/out/m0.yaml")).not.toContain("s3cr3t99");
  expect(JSON.parse((await read(host, RECORD)) ?? "")).toMatchObject({
    ...record,
    machines: { m1, m0: { meshAddress: "10.9.1.1" } },
  });
});

test("cluster render overwrites only its own files, unless it is forced", async () => {
  const host = fakeHost();
  await host.files.write("/out/m2.yaml", "mine", { mode: 0o600 });
  expect((await runCctl(host, RENDER, { stdin })).status).toBe(1);
  expect(await read(host, "/out/m0.yaml")).toBeUndefined();
  expect((await runCctl(host, [...RENDER, "--force"], { stdin })).status).toBe(0);
  expect((await runCctl(host, RENDER, { stdin })).status).toBe(0);
});

test("cluster render warns about its files of machines that left the cluster file, and deletes nothing", async () => {
  const host = fakeHost();
  await host.files.write("/out/notes.yaml", "mine", { mode: 0o600 });
  await host.files.mkdir("/out/old.yaml", { mode: 0o700 });
  expect((await runCctl(host, RENDER, { stdin })).err).not.toContain("stale");
  const { status, err } = await runCctl(host, [...RENDER, "-o", "json"], { stdin: buildClusterFileText(3) });
  expect(status).toBe(0);
  expect(err.match(/\/out\/\S+/g)).toEqual(["/out/m3.yaml"]);
  expect(err).toMatch(/warning: .*stale.*\n.*m3.yaml\n.*hint: .*delete/);
  expect(await read(host, "/out/m3.yaml")).toContain("name: m3");
});

test("cluster render never overwrites the cluster file, even if it is forced", async () => {
  const host = fakeHost();
  await host.files.write("/out/m2.yaml", stdin, { mode: 0o600 });
  const { err } = await runCctl(host, ["cluster", "render", "-f", "/out/m2.yaml", "--out", "/out", "--force"]);
  expect(err).toContain("refusing to overwrite the cluster file");
  expect([await read(host, "/out/m0.yaml"), await read(host, "/out/m2.yaml")]).toEqual([undefined, stdin]);
});

test("cluster render writes nothing if a directory is in the way", async () => {
  const host = fakeHost();
  await host.files.mkdir("/out/m2.yaml", { mode: 0o700 });
  expect((await runCctl(host, [...RENDER, "--force"], { stdin })).status).toBe(1);
  expect(await read(host, "/out/m0.yaml")).toBeUndefined();
});

test("cluster render names the damaged field of a record", async () => {
  const host = fakeHost();
  await host.files.write(RECORD, '{"machines":{"m1":{"host":1}}}', { mode: 0o600 });
  expect((await runCctl(host, RENDER, { stdin })).err).toContain("machines.m1.host is missing or has the wrong type");
});

test("cluster init does not create a mistyped directory", async () => {
  const { err } = await runCctl(fakeHost(), ["cluster", "init", "--output-file", "/nowhere/c.yaml"]);
  expect(err).toContain("directory /nowhere does not exist");
});

test.each(["render -", "apply n1 -f -", "enroll 127.0.0.1 -f -"])(
  "%s names the command that takes a cluster file",
  async (line) => {
    const host = fakeHost();
    await runCctl(host, ["pki", "init"]);
    expect((await runCctl(host, line.split(" "), { stdin })).err).toContain("cctl cluster apply -f FILE");
  },
);

test.each(["machines.mac", "mesh.network", "all.install.disk", "machines[].document.node.labels", "workers"])(
  "explain knows %s",
  async (field) => {
    expect((await runCctl(fakeHost(), ["explain", field])).status).toBe(0);
  },
);

test("the JSON Schema covers cluster files", async () => {
  const schema = JSON.parse((await runCctl(fakeHost(), ["schema"])).out) as object;
  const validate = new Ajv2020({ strict: true, allowUnionTypes: true }).compile(schema);
  expect(validate(parse(`${stdin}workers: { disks: [{ name: a }] }\nx-note: 1\n`))).toBe(true);
  expect(validate(parse(stdin.replace("install", "instal")))).toBe(false);
  expect(validate(parse(stdin.replace("role: worker, ", "")))).toBe(false);
});

test("cluster render points at the controller whose address automatic unicast peers need", async () => {
  const text = `all: { cluster: { endpoint: 192.0.2.100 } }
controllers: { ha: { enabled: true, virtualIP: 192.0.2.100/24, unicastPeers: auto } }
machines:
  - { name: a, role: controller, address: 192.0.2.11 }
  - { name: b, role: controller, mac: "52:54:00:00:00:12" }
  - { name: c, role: controller, address: 192.0.2.13 }
`;
  const { status, err } = await runCctl(fakeHost(), RENDER, { stdin: text });
  expect(status).toBe(1);
  expect(err).toMatch(/standard input:5:5: error: machines\[1\].address: .* address of b.*\n.*hint: /);
});
