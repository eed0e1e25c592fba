/** Tests how cctl tells sites apart, when all have the same machine names. */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { fakeKubeconfig } from "../../test/support/fake-k0s/access.ts";
import { startScriptedNode } from "../../test/support/scripted-node.ts";
import { scriptedClusterId, startScriptedSites } from "../../test/support/scripted-sites.ts";

setDefaultTimeout(120_000);

const STORE = "/home/ann/.corium";
const shop = (site: number): string => `shop-${scriptedClusterId(site).slice(0, 8)}`;

async function start(...clusterNames: string[]) {
  const sites = await startScriptedSites(clusterNames);
  const host = fakeHost({ nowMs: Date.now() });
  const cctl = (line: string) => runCctl(host, line.split(" "));
  await cctl("pki init");
  host.put(`${STORE}/config.yaml`, sites.nodeList);
  /** Returns the cluster, the backup and the health of each row, without consecutive duplicates. */
  const list = async (flags = ""): Promise<string[]> => {
    const rows = (await cctl(`nodes${flags}`)).out.trim().split("\n").slice(1);
    const lines = rows.map((row) => [3, 8, 9].map((column) => row.split(/ {2,}/)[column]).join(" "));
    return lines.filter((line, at) => line !== lines[at - 1]);
  };
  const record = (site: number, file: string): void => {
    const machines = Object.fromEntries(sites.machinesOf(site).map(({ name, fingerprint }) => [name, { fingerprint }]));
    host.put(`${STORE}/clusters/${file}.json`, JSON.stringify({ machines, vrrpPassword: "hunter2" }));
  };
  return { ...sites, host, cctl, list, record };
}

test("groups nodes by cluster with faults first, and a site that is down keeps its name", async () => {
  using sites = await start("depot-10", "depot-9", "shop", "shop");
  await sites.list();
  sites.change(0, "pos-2", { cluster: "corium" });
  sites.change(1, "pos-1", { backup: undefined });
  sites.change(2, "pos-3", { health: { verdict: "degraded", uptimeSeconds: 1, checks: [] } });
  sites.powerOff(3);
  expect(await sites.list()).toEqual([
    `${shop(3)} unknown unreachable`,
    `${shop(2)} 3h19m degraded`,
    `${shop(2)} 3h19m healthy`,
    "depot-9 none healthy",
    "depot-10 3h5m healthy",
  ]);
});

test("records name the sites that no list has reached, also in a store that is issued from this one", async () => {
  using sites = await start("shop", "shop");
  for (const [site, file] of ["shop", "shop@2"].entries()) {
    sites.record(site, file);
    sites.powerOff(site);
  }
  await sites.cctl("pki issue --to /bob --name bob --role readonly");
  for (const flags of ["", " --dir /bob"])
    expect(await sites.list(flags)).toEqual(["shop unknown unreachable", "shop@2 unknown unreachable"]);
  expect(sites.host.text("/bob/seen-clusters.json")).not.toContain("hunter2");
});

test("a damaged record does not hide the name of another site that no list has reached", async () => {
  using sites = await start("shop");
  sites.record(0, "shop");
  sites.powerOff(0);
  sites.host.put(`${STORE}/clusters/depot.json`, "{");
  expect(await sites.list()).toEqual(["shop unknown unreachable"]);
});

test("a record's name is remembered while the record is damaged, and forgotten once it is deleted", async () => {
  using sites = await start("shop");
  const isRemembered = async () => {
    await sites.list();
    return sites.host.text(`${STORE}/seen-clusters.json`)?.includes("shop@2");
  };
  sites.record(0, "shop@2");
  await sites.list();
  sites.host.put(`${STORE}/clusters/shop@2.json`, "{");
  expect(await isRemembered()).toBe(true);
  await sites.host.files.remove(`${STORE}/clusters/shop@2.json`);
  expect(await isRemembered()).toBe(false);
});

test("a node of an older release is grouped by its record", async () => {
  using sites = await start("shop");
  sites.record(0, "shop");
  sites.change(0, "pos-2", { clusterID: undefined });
  expect(await sites.list()).toEqual(["shop 3h5m healthy"]);
});

test("a backup does not count for an older controller that only has the same cluster name", async () => {
  using sites = await start("shop", "shop");
  for (const { site, name } of [0, 1].flatMap(sites.machinesOf)) sites.change(site, name, { clusterID: undefined });
  sites.change(1, "pos-1", { backup: undefined });
  expect(await sites.list()).toEqual(["shop unknown healthy"]);
});

test("older single nodes with one cluster name are separate sites", async () => {
  using sites = await start("shop");
  for (const { name } of sites.machinesOf(0)) sites.change(0, name, { role: "single", clusterID: undefined });
  expect(await sites.list()).toContain(`shop@${sites.machinesOf(0)[1]?.address} none healthy`);
});

test("a node that stops reporting its cluster's ID stays in its site", async () => {
  using sites = await start("shop");
  await sites.list();
  sites.change(0, "pos-2", { clusterID: undefined });
  expect(await sites.list()).toEqual(["shop 3h5m healthy"]);
});

test("the last backup is unknown while the controller that may have made it is down", async () => {
  using sites = await start("shop");
  sites.change(0, "pos-2", { role: "controller" });
  await sites.list();
  sites.machinesOf(0)[0]?.close();
  expect(await sites.list()).toEqual(["shop unknown unreachable", "shop unknown healthy"]);
});

test("a record that now describes another site does not merge the two", async () => {
  using sites = await start("depot", "shop");
  for (const { name } of sites.machinesOf(0)) sites.change(0, name, { clusterID: undefined });
  for (const site of [0, 1]) {
    sites.record(site, "shop");
    expect(await sites.list()).toEqual(["depot 3h5m healthy", "shop 3h12m healthy"]);
  }
});

test("a rehearsal is not a node of its original, and a backup from the future has no age", async () => {
  using sites = await start("shop");
  sites.change(0, "pos-1", { backup: { schedule: "daily", good: { name: "b", at: "2999-01-01", sizeBytes: 1 } } });
  sites.change(0, "pos-3", { role: "single", clusterID: undefined, rehearsal: { cluster: "shop", backupAt: "" } });
  expect(await sites.list()).toEqual(["shop future-dated healthy", "shop-rehearsal none healthy"]);
});

test("lists the nodes despite damaged files in a read-only store", async () => {
  using sites = await start("shop");
  for (const file of ["seen-clusters", "clusters/shop"]) sites.host.put(`${STORE}/${file}.json`, "{");
  spyOn(sites.host.files, "write").mockResolvedValue(fail("store", "read-only file system"));
  expect(await sites.list()).toEqual(["shop 3h5m healthy"]);
  expect((await sites.cctl("nodes")).err).toContain("shop.json is not a valid cluster record");
});

test("an export keeps a site that is down in the job, and stops trusting a forgotten node", async () => {
  using sites = await start("shop", "shop");
  const countTrusted = () => sites.host.text(`${STORE}/nodes.crt`)?.match(/BEGIN/g)?.length;
  await sites.cctl("pki export");
  sites.powerOff(1);
  const { status, out } = await sites.cctl("pki export -ojson");
  const [job, ...others] = JSON.parse(out).prometheus.scrape_configs;
  expect([status, others, countTrusted()]).toEqual([3, [], 6]);
  for (const { address, name, site } of [0, 1].flatMap(sites.machinesOf))
    expect(job.static_configs).toContainEqual({ targets: [address], labels: { node: name, cluster: shop(site) } });
  await sites.cctl(`forget ${sites.machinesOf(1)[0]?.address}`);
  await sites.cctl(`pki export ${sites.machinesOf(0)[0]?.address}`);
  expect(countTrusted()).toBe(5);
});

test("separate exports of named nodes give different job names, as Prometheus requires", async () => {
  using sites = await start("shop");
  for (const name of ["pos-1", "pos-2"])
    expect((await sites.cctl(`pki export ${name}`)).out).toMatch(new RegExp(`job_name: corium.*-${name}\n`));
});

test("cctl names the kubeconfig of an older node after its site", async () => {
  using sites = await start();
  const answer = { kubeconfig: fakeKubeconfig("https://shop.invalid"), server: "https://shop.invalid", warnings: [] };
  const node = await startScriptedNode(({ path }) => ({ body: path === "/v1/node" ? { cluster: "shop" } : answer }));
  await sites.cctl(`trust ${node.address} --fingerprint ${node.fingerprint}`);
  const { out } = await sites.cctl(`kubeconfig ${node.address} --emergency`).finally(node.close);
  expect(out).toMatch(/^current-context: shop-[\da-f]{8}$/m);
});
