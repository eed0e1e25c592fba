/** PostgreSQL on the first and the last machine, and a web server with a claim and a NodePort on the last one. */
import { expect } from "bun:test";
import type { LifeSite } from "../cluster-life/site.ts";
import {
  expectRowsKept,
  preparePostgresBundle,
  queryDatabase,
  readCommittedRows,
  renderPostgresManifest,
} from "../dead-site/postgres.ts";
import { eventually } from "../harness/eventually.ts";
import { ORDERS_PORT, renderOrdersManifest, request } from "../rolling-upgrade/client.ts";
import { isPrerequisiteMet, NEEDS_POSTGRES } from "../../runner/needs.ts";

const listNames = ({ file }: LifeSite): readonly string[] => file.machines.map(({ name }) => name);

function listDatabaseNodes(site: LifeSite): readonly string[] {
  if (!site.lab.k0s.isReal || !isPrerequisiteMet(NEEDS_POSTGRES)) return [];
  return listNames(site).filter((_, index, names) => index === 0 || index === names.length - 1);
}

/** Adds the application to the cluster file, unless the k0s is the simulator, which runs no pods. */
export function addApplication(site: LifeSite): void {
  if (!site.lab.k0s.isReal) return;
  const databases = listDatabaseNodes(site).map((name) => ({
    name: `${name}.yaml`,
    content: renderPostgresManifest(name),
  }));
  const files = [{ name: "orders.yaml", content: renderOrdersManifest(listNames(site).at(-1) ?? "") }, ...databases];
  const images = databases.length === 0 ? [] : [preparePostgresBundle(site.lab.operator)];
  const { all, controllers } = site.file.blocks;
  site.file.blocks = {
    ...site.file.blocks,
    all: { ...all, volumes: {}, backup: { enabled: false }, images },
    controllers: { ...controllers, manifests: [{ name: "shop", files }] },
  };
}

/** Places an order at each machine's present address, from the operator's computer, and returns the orders. */
async function orderAtEachMachine(site: LifeSite): Promise<readonly string[]> {
  const orders = listNames(site).map(async (name) => {
    const id = crypto.randomUUID();
    const url = `http://${site.node(name).address}:${ORDERS_PORT}/cgi-bin/order?${id}`;
    await eventually(`${url} to respond`, async () => (await request(site, url)) === id);
    return id;
  });
  return await Promise.all(orders);
}

/** Expects that the application runs again after `work`, with everything that it had committed before. */
export async function expectApplicationSurvives(site: LifeSite, work: () => Promise<void>): Promise<void> {
  if (!site.lab.k0s.isReal) return await work();
  const controller = site.node(listNames(site)[0] ?? "");
  const databases = listDatabaseNodes(site).map((name) => ({ controller, workload: `deployment/db-${name}` }));
  const rows = await Promise.all(databases.map(async (each) => [each, await readCommittedRows(each)] as const));
  const orders = await orderAtEachMachine(site);
  await work();
  await orderAtEachMachine(site);
  const stored = await eventually("the orders", () =>
    request(site, `http://${controller.address}:${ORDERS_PORT}/orders`),
  );
  expect(stored.split("\n")).toEqual(expect.arrayContaining([...orders]));
  for (const [database, committed] of rows) {
    await expectRowsKept(database, committed);
    const { last } = await readCommittedRows(database);
    await queryDatabase(database, `SELECT max(id) FROM orders HAVING max(id) > ${last}`);
  }
  const lookUp = ["exec", "deployment/orders", "--", "nslookup", "kubernetes.default.svc.cluster.local"];
  expect(await eventually("cluster DNS", () => controller.kubectl(lookUp))).toContain("10.96.0.1\n");
}
