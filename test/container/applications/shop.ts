/** Test cases in which one file gives an application that responds, and its data survives the loss of its machine. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import { SITE_CONTROLLERS } from "../cluster-file/site.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { SHOP_DATABASE, renderShopManifest } from "./shop-application.ts";
import { type ShopDepot, startShopDepot } from "./shop-depot.ts";

const depots = new WeakMap<LifeSite, ShopDepot>();

/** The rows from 1 to `last`, and a hash of their contents. */
interface CommittedRows {
  readonly last: number;
  readonly digest: string;
}

/** The file's first machine is the controller and runs Traefik, and its last machine runs the shop. */
export const getController = (site: LifeSite): ContainerNode => site.node(site.file.machines[0]?.name ?? "");
export const getShopNode = (site: LifeSite): ContainerNode => site.node(site.file.machines.at(-1)?.name ?? "");

/** Requests the shop's page through Traefik's host port until it shows a row after `previous`, and returns that row. */
export function waitForRowAfter(site: LifeSite, previous: number): Promise<number> {
  const curl = ["curl", "-fsS", "--noproxy", "*", "--max-time", "3", `http://${getController(site).address}/`];
  return eventually(`the shop to respond with a row after ${previous}`, async () => {
    const last = Number(await runProgramOrThrow([...site.lab.network.enter, ...curl]));
    return last > previous && last;
  });
}

async function queryShop(site: LifeSite, sql: string): Promise<string> {
  const sqlite = ["sqlite3", "-readonly", "-cmd", ".timeout 60000", SHOP_DATABASE, sql];
  const argv = ["exec", "deployment/shop", "--container=database", "--", ...sqlite];
  return (await eventually("the shop to run a query", () => getController(site).kubectl(argv))).trim();
}

const selectDigest = (last: number): string =>
  `SELECT count(*), hex(sha3_query('SELECT * FROM orders WHERE id <= ${last} ORDER BY id')) FROM orders WHERE id <= ${last}`;

async function openShop(
  site: LifeSite,
  placement: { ingress?: string; shop?: string; endpoint?: string } = {},
): Promise<void> {
  const [depot] = await Promise.all([
    startShopDepot(site.lab, placement.ingress),
    site.bootAndClaim(site.file.machines),
  ]);
  depots.set(site, depot);
  const { images, addons, backup } = depot;
  const manifests = [{ name: "shop", files: [{ name: "shop.yaml", content: renderShopManifest(placement.shop) }] }];
  const { endpoint } = placement;
  const kubernetes = { podSecurity: { exemptNamespaces: ["traefik"] } };
  site.file.blocks = {
    all: { cluster: { name: "demo", endpoint }, volumes: {}, images, backup },
    controllers: { ...(endpoint === undefined && { ha: undefined }), kubernetes, addons, manifests },
  };
  expect(await site.apply()).toContain("in service, healthy, and match");
  await waitForRowAfter(site, 0);
}

export async function expectShopOpensOnSingleNode(site: LifeSite): Promise<void> {
  site.file.machines = [{ name: "s1", number: 11, role: "single" }];
  await openShop(site);
}

export async function expectShopOpensOnWorker(site: LifeSite): Promise<void> {
  site.file.machines = [
    { name: "c1", number: 11, role: "controller+worker" },
    { name: "w1", number: 21, role: "worker" },
  ];
  await openShop(site, { ingress: "c1", shop: "w1" });
}

export async function expectShopOpensOnController(site: LifeSite): Promise<void> {
  site.file.machines = SITE_CONTROLLERS.slice(0, 2);
  await openShop(site, { shop: "c2", endpoint: TEST_CLUSTER_VIP });
}

/** Backs up the shop's machine while the shop writes, and returns the rows that were committed before that began. */
export async function backUpUnderLoad(site: LifeSite): Promise<CommittedRows> {
  // Waiting for a new row makes sure that no earlier backup has all of these rows.
  const last = await waitForRowAfter(site, await waitForRowAfter(site, 0));
  await runCctlOrThrow(site.lab.operator, ["backup", "run", getShopNode(site).name]);
  const digest = await queryShop(site, selectDigest(last));
  expect(digest).toStartWith(`${last}|`);
  return { last, digest };
}

/** Destroys the shop's machine, and claims a blank one at its address. */
async function swapMachine(site: LifeSite, name: string): Promise<void> {
  const dead = getShopNode(site);
  await site.lab.destroy(dead);
  site.edit(dead.name, { name });
  await site.bootAndClaim(site.file.machines.slice(-1));
}

async function expectRowsKept(site: LifeSite, { last, digest }: CommittedRows): Promise<void> {
  await waitForRowAfter(site, await waitForRowAfter(site, 0));
  expect(await queryShop(site, `PRAGMA integrity_check; ${selectDigest(last)}`)).toBe(`ok\n${digest}`);
}

/** Backs up a single node, destroys it, and restores it onto a blank machine, which may get another name. */
export async function expectShopRestored(site: LifeSite, newName?: string): Promise<void> {
  const { operator } = site.lab;
  const backedUpName = getShopNode(site).name;
  const name = newName ?? backedUpName;
  if (newName !== undefined) {
    const document = parseDocument(await getShopNode(site).shell.must("cat /etc/corium/config.yaml"));
    document.setIn(["node", "name"], newName);
    writeFileSync(join(operator.directory, "renamed.yaml"), String(document));
  }
  const rows = await backUpUnderLoad(site);
  await swapMachine(site, name);
  const file = (await depots.get(site)?.downloadNewestBackup()) ?? "";
  const config = newName === undefined ? [] : ["--config", "renamed.yaml"];
  // After a rename without `cluster apply`, the store still lists the first machine as a controller.
  const prefer = backedUpName === "s1" ? [] : ["--prefer", "controllers=backup"];
  const confirmed = ["--powered-off", backedUpName, "--yes"];
  const output = await runCctlOrThrow(operator, ["restore", name, file, ...config, ...prefer, ...confirmed]);
  expect(output).toContain("default/shop: restored from the copy of");
  await expectRowsKept(site, rows);
}

export async function expectShopWorkerReplaced(site: LifeSite): Promise<void> {
  const rows = await backUpUnderLoad(site);
  await swapMachine(site, "w1");
  expect(await site.apply("--replace", "w1")).toContain("default/shop: restored from the copy of");
  await expectRowsKept(site, rows);
}

/** With one of two controllers, the cluster loses its quorum as well as the shop's volume. */
export async function expectShopControllerReplaced(site: LifeSite): Promise<void> {
  // A daemon that starts records at once which node holds each volume.
  await getController(site).shell.must("systemctl restart corium-apid");
  const rows = await backUpUnderLoad(site);
  await swapMachine(site, "c2");
  const recover = ["cluster", "recover", "c1", "--powered-off", "c2", "--timeout", "5m", "--yes"];
  expect(await startCctl(site.lab.operator, recover).finished).toMatchObject({
    exitCode: 0,
    output: expect.stringMatching(
      /default\/shop: the last copy is from[^]*were on the lost controllers: Pod default\/shop-/,
    ),
  });
  expect(await site.apply("--replace", "c2")).toContain("default/shop: restored from the copy of");
  await expectRowsKept(site, rows);
}
