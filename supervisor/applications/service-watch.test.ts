import { expect, test } from "bun:test";
import { type CapturedObject, createWatchedCluster, loadCapturedCase } from "../../test/support/watched-workloads.ts";
import { createServiceWatcher } from "./service-watch.ts";

const DISCONNECTED = [
  "shop/db: no endpoints, because its selector no longer matches the pods of Deployment shop/running",
];

async function createShop(stack: string | null = "app") {
  const cluster = await createWatchedCluster();
  const [deployment] = cluster.add(loadCapturedCase("running"), stack);
  Object.assign(deployment?.spec ?? {}, { template: { metadata: { labels: { app: "db", tier: "data" } } } });
  const service: CapturedObject = { kind: "Service", metadata: { name: "db", namespace: "shop" } };
  cluster.objects.push(service);
  const select = (app: string): void => void (service.spec = { selector: { app } });
  const paths = { memoryPath: "/run/corium/services.json", servedPath: "/var/lib/corium/services.json" };
  const start = () => createServiceWatcher({ ...cluster, ...paths, emit() {}, workloads: cluster.watcher.listed });
  const shop = { cluster, deployment, service, select, start, watch: start() };
  const run = async (): Promise<readonly string[]> => {
    for (const _ of [1, 2]) await cluster.run(60).then(shop.watch.round);
    return shop.watch.healthProblems().map(({ subject, cause }) => `${subject}: ${cause}`);
  };
  return Object.assign(shop, { run });
}

test("reports a Service whose selector has lost its ready pods, until the selector is mended", async () => {
  const { select, run } = await createShop();
  select("db");
  expect(await run()).toEqual([]);
  select("bd");
  expect(await run()).toEqual(DISCONNECTED);
  select("db");
  expect(await run()).toEqual([]);
});

test("still knows the Service's workload after a reboot", async () => {
  const shop = await createShop();
  shop.select("db");
  await shop.run();
  shop.select("bd");
  shop.cluster.host.drop("/run/corium/services.json");
  shop.watch = shop.start();
  await shop.watch.watch(AbortSignal.abort());
  expect(await shop.run()).toEqual(DISCONNECTED);
});

test("ignores a Service that has never selected a workload", async () => {
  const { select, run } = await createShop();
  select("kube-scheduler");
  expect(await run()).toEqual([]);
});

type Shop = Awaited<ReturnType<typeof createShop>>;
const SLICE = { name: "db-1", namespace: "shop", labels: { "kubernetes.io/service-name": "db" } };

test.each<[string, string | null, (shop: Shop) => unknown]>([
  [
    "has other endpoints",
    "app",
    ({ cluster }) =>
      cluster.objects.push({ kind: "EndpointSlice", metadata: SLICE, endpoints: [{}] } as CapturedObject),
  ],
  ["is excluded by its label", "app", ({ service }) => (service.metadata.labels = { "corium/health": "exclude" })],
  [
    "served a workload that has no ready pod now",
    "app",
    ({ deployment }) => Object.assign(deployment ?? {}, { status: {} }),
  ],
  ["served a workload that is not in the file, so that no apply fails for it", null, () => undefined],
])("ignores a changed selector if the Service %s", async (_, stack, change) => {
  const shop = await createShop(stack);
  shop.select("db");
  await shop.run();
  shop.select("bd");
  change(shop);
  expect(await shop.run()).toEqual([]);
});
