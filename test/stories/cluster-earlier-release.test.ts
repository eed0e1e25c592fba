/** Tests `cctl cluster apply` on nodes that run what an earlier release rendered or accepted. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { deepMergeK0sConfig } from "../../k0s/merge.ts";
import { FIREWALL_RULES_FILE } from "../../render/firewall/model.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { treatOperatorAsRemote } from "./remote-operator.ts";

setDefaultTimeout(120_000);

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

const readReleased = (name: string): string =>
  readFileSync(join(import.meta.dir, "../testdata/released-workers", `${name}.yaml`), "utf8");

async function createCluster(): Promise<void> {
  await site.boot("c1", 11);
  await site.boot("w1", 21);
  site.write(["c1", "w1"], "all: {}");
  expect(await site.apply()).toMatchObject({ status: 0 });
  site.log.length = 0;
}

test("an unchanged file corrects the firewall of a worker that the released cctl has set up", async () => {
  await createCluster();
  for (const name of ["c1", "w1"]) site.node(name).bootstrap(readReleased(name));
  treatOperatorAsRemote(site.node("w1"));
  const readRules = (): string => site.node("w1").machine.text(FIREWALL_RULES_FILE) ?? "";
  expect(readRules()).toContain("10.244.0.0/16");
  const [blocks] = readReleased("cluster").split("machines:");
  site.write(["c1", "w1"], blocks);

  expect(await site.apply()).toMatchObject({ status: 0 });
  expect(site.log).toEqual(["change w1"]);
  for (const rule of [
    "{ 172.20.0.0/16, 172.21.0.0/16 } drop",
    "elements = { fd20::/108 }",
    "4789 accept\n    ip saddr @members4 accept",
  ])
    expect(readRules()).toContain(rule);
  expect(readRules()).not.toContain("10.244.0.0/16");
  expect((await site.apply()).all).toContain("no change");
});

const DNS = { servers: ["10.1.0.1"] };

test.each<[string, object, string]>([
  [
    "the cluster file",
    { dns: DNS, links: [{ match: "eth0", addresses: ["10.1.0.5/24"], gateway: "10.1.0.1" }] },
    "links[0].addresses[0]",
  ],
  ["a document", { node: { sysctls: { "vm.swappiness": "10 percent" } } }, "node.sysctls"],
])("a newer rule for %s refuses only a machine that does not run the value", async (_, fields, path) => {
  const write = (names: readonly string[], head = "all: {}"): void =>
    site.write(names, head, Object.fromEntries(names.map((name) => [name, { document: fields }])));
  async function expectRefusal(flags = "--yes"): Promise<void> {
    const { status, out } = await site.apply(flags);
    expect([status, site.log]).toEqual([1, []]);
    expect(out.match(/cluster.yaml:\d+:\d+: error: .*/)?.[0]).toContain(path);
  }
  await createCluster();
  write(["c1", "w1"]);
  await expectRefusal();

  for (const name of ["c1", "w1"]) {
    const running = parse(site.node(name).state.baseline.get()?.document.text ?? "") as object;
    site.node(name).bootstrap(stringify(deepMergeK0sConfig(running, fields)));
  }
  write(["c1", "w1"], "all: { time: { servers: [10.1.0.2] } }");
  expect(await site.apply()).toMatchObject({
    status: 0,
    err: expect.stringContaining(`warning: machines[1].document.${path}`),
  });
  expect(site.log.splice(0).toSorted()).toEqual(["change c1", "change w1"]);

  write(["c1", "w1"], "all: {}\nworkers: { network: { cni: calico } }");
  if (path.startsWith("links")) await expectRefusal("--replace w1 --yes");
  else expect(await site.apply("--replace w1 --dry-run")).toMatchObject({ status: 0 });
  await site.boot("w2", 22);
  write(["c1", "w1", "w2"]);
  await expectRefusal();
});

const OLD_VALUE = { node: { sysctls: { "vm.swappiness": "10 percent" } } };

test("a newer rule does not stop the replacement of a dead machine, whose document is lost", async () => {
  await createCluster();
  await site.powerOff("w1");
  await site.boot("w1", 22);
  site.write(["c1", "w1"], "all: {}", { w1: { document: OLD_VALUE } });
  const { status, all } = await site.apply("--replace w1 --yes");
  expect(status, all).toBe(0);
  expect(site.documentOf("w1")?.node.sysctls).toEqual(OLD_VALUE.node.sysctls);
});

test("a machine that responds is not reset for a document with a value that is new to it", async () => {
  await createCluster();
  site.write(["c1", "w1"], "all: {}\nworkers: { network: { cni: calico } }", { w1: { document: OLD_VALUE } });
  const { status, all } = await site.apply("--replace w1 --yes");
  expect([status, site.log]).toEqual([1, []]);
  expect(all).toContain("error: machines[1].document.node.sysctls");
});

test("the file of a new cluster is refused before any machine is contacted", async () => {
  const machines = { c1: { address: "127.0.0.11" }, w1: { address: "127.0.0.21" } };
  site.write(["c1", "w1"], "all: { node: { addresses: [10.1.0.5] } }", machines);
  expect(await site.apply()).toMatchObject({ status: 1, err: expect.stringContaining("cluster.yaml is invalid") });
});
