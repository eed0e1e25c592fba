/** Tests what a script relies on with a cluster file: dry runs, JSON output, the drift check and the hints. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { stringify } from "yaml";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { fingerprintSecret } from "../../diff/fingerprint.ts";
import { redactRawDocument } from "../../config/secrets/redact.ts";
import { parseDocument } from "../../config/load.ts";

setDefaultTimeout(300_000);

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

const SHOP = "all: { cluster: { name: shop } }";
const MESH = "mesh: { network: 10.9.0.0/24 }";
const withRegistry = (user: string): string =>
  `all: { cluster: { name: shop }, registries: [{ host: r.example.net, user: ${user}, password: hunter2 }] }\n${MESH}`;

const readStore = (directory = "") =>
  site.operator.paths(`/home/ann/.corium/${directory}`).map((path) => [path, site.operator.text(path)]);

async function create(names: readonly string[], head = SHOP): Promise<void> {
  for (const [at, name] of names.entries()) await site.boot(name, 11 + at);
  site.write(names, head);
  expect(await site.apply("--yes --no-kubeconfig")).toMatchObject({ status: 0 });
}

async function runForJson(line: string): Promise<unknown> {
  const { status, out } = await site.cctl(`${line} -f cluster.yaml -o json`);
  return { exitCode: status, ...JSON.parse(out) };
}

test("a dry run or a declined plan of a half-edited copy does not block the corrected file", async () => {
  await create(["c1"]);
  const records = readStore("clusters/");
  const worker = await site.boot("w1", 22, { isClaimed: false });
  site.write(["c1", "w1"], SHOP);
  expect((await site.apply("--dry-run", { answers: ["y", worker.code()] })).status).toBe(0);
  expect((await site.apply("--no-kubeconfig", { answers: ["n"] })).err).toContain("not confirmed");
  expect(readStore("clusters/")).toEqual(records);
  await site.boot("c1", 12);
  site.write(["c1", "w1"], SHOP);
  site.startAnotherCluster();
  expect((await site.apply("--yes --no-kubeconfig")).all).toContain("cluster shop: applied");
});

test("a machine that a dry run has claimed needs no second look at its console, even at a pinned address", async () => {
  const node = await site.boot("c1", 11, { isClaimed: false });
  await site.cctl(`trust ${node.address} --fingerprint SHA256:${"A".repeat(43)}`);
  site.write(["c1"], SHOP, { c1: { address: undefined, mac: "52:54:00:00:00:11" } });
  expect(await site.apply("--dry-run", { answers: [node.address, "y", node.code()] })).toMatchObject({ status: 0 });
  expect((await site.apply("--dry-run")).out).toContain("you compared its fingerprint with its console");
  await site.cctl(`forget ${node.address}`);
  site.write(["c1"], SHOP);
  expect((await site.apply("--dry-run")).err).toContain(`c1 is already claimed: cctl trust ${node.address}`);
});

test("cctl apply --dry-run fails if the first boot would refuse the document", async () => {
  const node = await site.boot("c1", 11);
  const problems = [{ severity: "error", code: "no-disk", path: "disks", message: "no such disk" }];
  Object.assign(node.services, {
    planFirstBoot: async () => ({ isLive: false, willInstall: false, disks: [], warnings: [], problems }),
  });
  site.operator.put("node.yaml", "role: single\n");
  expect(await site.cctl(`apply ${node.address} -f node.yaml --dry-run`)).toMatchObject({
    status: 1,
    out: expect.stringContaining("no such disk"),
  });
});

test("a plan says that it drops the mesh peer whose address a new machine takes", async () => {
  await create(["c1", "w1"], `${SHOP}\n${MESH}`);
  await site.boot("w2", 22);
  const wireguard = [{ name: "wg0", address: site.documentOf("w1")?.wireguard[0]?.address }];
  site.write(["c1", "w2"], `${SHOP}\n${MESH}`, { w2: { document: { wireguard } } });
  const { all } = await site.apply("--dry-run");
  expect(all).toContain("warning: this plan drops w1 from the mesh");
  expect(all).not.toContain("left as it is");
});

test("diff and status compare the file with the machines, with any role and without a claim", async () => {
  await create(["c1", "w1"], withRegistry("ann"));
  await site.cctl("pki issue --name ci --role readonly --to /ci");
  const options = { isForReadonlyRole: true, mark: () => fingerprintSecret("key", "secret") };
  const redact = (text: string) => stringify(redactRawDocument(parseDocument(text, { nowMs: 0 }).raw, options));
  for (const name of ["c1", "w1"]) Object.assign(site.node(name).services.config, { redact });
  const before = readStore();
  const commands = ["diff", "status --check", "diff --dir /ci", "status --check --dir /ci"];
  for (const command of commands) {
    const result = await site.cctl(`${command} -f cluster.yaml`);
    expect(result).toMatchObject({ status: 0 });
    expect(result.out.includes("without the admin role: registries[r.example.net].password")).toBe(
      command.includes("/ci"),
    );
  }
  site.write(["c1", "w1"], withRegistry("bob"));
  const out = expect.stringContaining("c1, w1: differs from the file: registries[r.example.net].user\n");
  for (const command of commands)
    expect(await site.cctl(`${command} -f cluster.yaml`)).toMatchObject({ status: 5, out });

  await site.boot("w2", 22, { isClaimed: false });
  site.write(["c1", "w2"], withRegistry("ann"));
  expect(await runForJson("diff")).toMatchObject({
    exitCode: 5,
    machines: [{ differences: [], drift: { state: "in-sync" } }, { differences: ["not in the local node list"] }],
    unlisted: ["w1"],
  });
  expect(readStore()).toEqual(before);
  expect((await site.apply("--dry-run")).err).toContain("w2: cctl enroll ");
  await site.powerOff("c1");
  expect(await runForJson("diff")).toMatchObject({ exitCode: 3, status: "failed", error: { code: "unreachable" } });
});

test("cluster apply prints one object with the error, the changes, health and drift", async () => {
  await site.boot("c1", 11);
  const { services } = await site.boot("w1", 21);
  site.write(["c1", "w1"]);
  expect(await runForJson("cluster apply")).toMatchObject({ status: "failed", error: { code: "declined" } });
  Object.assign(services.bootstrap, {
    startUnlessRunning: async () => ({ ok: true }),
    state: async () => (services.state.documents.latest() === undefined ? "idle" : "failed"),
    read: async () =>
      services.state.documents.latest() && { state: "failed", kind: "bootstrap", error: ["mkfs failed"] },
  });
  expect(await runForJson("cluster apply --yes")).toMatchObject({
    exitCode: 1,
    status: "failed",
    error: { message: "failed to set up w1" },
    changes: [{ node: "c1", changes: ["created the cluster"] }, { node: "w1" }],
    machines: [{ name: "c1", action: "set-up", health: { verdict: "healthy" }, drift: { state: "in-sync" } }, {}],
  });
});

test("the hint for two lost controllers of three is cluster recover", async () => {
  await create(["c1", "c2", "c3"], "");
  await site.powerOff("c1");
  expect((await site.apply("--timeout 1s")).err).toContain("--skip c1");
  await site.powerOff("c2");
  const { err } = await site.apply("--replace c1,c2 --timeout 1s");
  expect(err).toContain(`cctl cluster recover ${site.node("c3").address}`);
  expect(err).not.toContain("--skip");
});
