import { beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { parse } from "yaml";
import { addMachine, powerOff } from "./cluster.ts";
import { type HubModel, type Shop, createHubModel } from "./hub.ts";
import { backUpCluster } from "./lost-site.ts";
import type { ProcessResult } from "./process.ts";

setDefaultTimeout(120_000);

const STORE = "/home/ann/.corium";
let hub: HubModel;
beforeEach(async () => void (hub = await createHubModel()));

async function succeed(running: Promise<ProcessResult>): Promise<ProcessResult> {
  const result = await running;
  if (result.status !== 0) throw new Error(result.output);
  return result;
}

/** Sets up a site on its LAN, gives the hub its peers, and leaves. */
async function openShop(fields: Partial<Shop["file"]> = {}): Promise<Shop> {
  const shop = hub.addShop();
  Object.assign(shop.file, fields);
  hub.addPeers(await succeed(shop.apply()));
  hub.visit(undefined);
  return shop;
}

const readStore = (): readonly (string | undefined)[] =>
  ["config.yaml", "clusters/shop.json", "clusters/shop@2.json"].map((name) => hub.operator.text(`${STORE}/${name}`));

const listNamedPins = (): readonly string[] =>
  Object.entries<{ name?: string }>(parse(readStore()[0] ?? "").nodes).flatMap(([address, { name }]) =>
    name === undefined ? [] : `${name} ${address.replace(":7443", "")}`,
  );

function readServer(name: string): unknown {
  const [site, local] = parse(hub.operator.text(`${name}.kubeconfig`) ?? "").clusters;
  expect(local).toEqual({ ...site, name: "local" });
  return site.cluster;
}

async function expectRefusal(run: () => Promise<ProcessResult>, message: string): Promise<void> {
  const parseStore = (): unknown => readStore().map((text = "") => parse(text));
  const before = parseStore();
  const { status, output, requests } = await run();
  expect(output).toContain(message);
  expect([status, requests.filter(({ isWrite }) => isWrite), parseStore()]).toEqual([1, [], before]);
}

test("sites with the same names and LAN addresses are each changed through their own tunnels", async () => {
  const first = await openShop({ mesh: { network: "10.9.0.0/24" } });
  const record = readStore()[1];
  const second = await openShop();
  expect(readStore()[1]).toBe(record);
  expect(listNamedPins()).toEqual(["m1 10.200.1.10", "m2 10.200.1.11", "m1 10.200.2.10", "m2 10.200.2.11"]);
  expect(readServer("shop@2")).toMatchObject({ server: "https://10.200.2.10:6443", "tls-server-name": "kubernetes" });

  hub.visit(second);
  expect((await succeed(first.apply())).output).toContain("no change");
  first.file.all = { ...first.file.all, node: { sysctls: { "vm.swappiness": "10" } } };
  const { requests, output } = await succeed(first.apply());
  expect(requests.every(({ machine }) => first.machines.includes(machine))).toBeTrue();
  expect(first.machines[1].stored?.text).toContain("vm.swappiness");
  expect(output).not.toContain("[Peer]");
  expect((await hub.cctl("kubeconfig 10.200.2.10")).output).toContain("https://10.200.2.10:6443");
  expect((await hub.cctl("kubeconfig 127.77.0.10")).output).toContain("https://10.0.0.1:6443");
  expect((await first.run("cluster shutdown --dry-run")).output).toContain("through tunnel hub0");
});

test("with the hub down, a file works on its own LAN and is refused on another site's", async () => {
  const [first, second] = [await openShop(), await openShop()];
  const [peers, pins] = [new Map(hub.peers), listNamedPins()];
  hub.peers.clear();
  hub.visit(second);
  await expectRefusal(first.apply, "belongs to another site");
  expect((await first.run("cluster shutdown --yes")).requests).toEqual([]);
  hub.visit(first);
  await succeed(first.apply());
  await succeed(first.run("status"));
  expect(listNamedPins()).toEqual(pins);

  hub.visit(undefined);
  for (const shop of [first, second]) hub.addPeers(await succeed(shop.run("cluster hub-peers")));
  expect(hub.peers).toEqual(peers);
});

test("a copied file that keeps its hub.network sets up no second site", async () => {
  const first = await openShop();
  hub.peers.clear();
  const copy = hub.addShop();
  copy.file.hub = first.file.hub;
  await expectRefusal(copy.apply, "is not the m1 of site 10.200.1.0/24");
  copy.file.all = { cluster: { name: "other" } };
  await expectRefusal(copy.apply, "which another site uses");
  await hub.operator.files.remove(`${STORE}/clusters/shop.json`);
  expect((await copy.apply()).output).toContain("is not the m1 of site 10.200.1.0/24");
});

test("a new site leaves the pins and the record of a site without a hub alone, also if its run is killed", async () => {
  await openShop({ hub: undefined });
  const record = readStore()[1];
  const second = hub.addShop();
  await second.apply("", ({ isWrite }) => (isWrite ? "kill-after" : undefined));
  await succeed(second.apply());
  expect(readStore()[1]).toBe(record);
  expect(listNamedPins()).toEqual(["m1 10.200.2.10", "m2 10.200.2.11", "m1 127.77.0.10", "m2 127.77.0.11"]);
});

test("a running site gets and loses its tunnels only with --tunnel", async () => {
  const shop = hub.addShop();
  const block = shop.file.hub;
  shop.file.hub = undefined;
  await succeed(shop.apply());
  shop.file.hub = block;
  await expectRefusal(shop.apply, "cctl cluster apply -f cluster.yaml --tunnel");
  await shop.apply("--tunnel", ({ route }) => (route.endsWith("/confirm") ? "kill-after" : undefined));
  hub.addPeers(await succeed(shop.apply("--tunnel")));
  expect(readServer("shop")).toMatchObject({ server: "https://10.200.1.10:6443" });
  hub.visit(undefined);
  await succeed(shop.run("status"));

  shop.file.hub = undefined;
  expect((await shop.apply("--tunnel")).output).toContain("only on the site's LAN");
  hub.visit(shop);
  expect((await shop.apply()).output).toContain("the file removes the tunnel hub0");
  await succeed(shop.apply("--tunnel"));
  expect(listNamedPins()).toEqual(["m1 127.77.0.10", "m2 127.77.0.11"]);
  expect(readStore().join()).not.toMatch(/10\.200\.1\.\d+:7443|hubNetwork|hubPublicKey/);
});

test("a store without the site's record finds the machines through the hub", async () => {
  const shop = await openShop();
  await hub.operator.files.remove(`${STORE}/clusters/shop.json`);
  expect((await succeed(shop.run("cluster hub-peers"))).output).toContain(`PublicKey = ${shop.machines[1].hubKey}`);
  expect((await succeed(shop.apply())).output).toContain("no change");
});

test("a new LAN address needs --move through the tunnel, and leaves the tunnel address as it is", async () => {
  const shop = await openShop();
  shop.file.machines[1] = { name: "m2", role: "worker", address: "127.77.0.99" };
  await expectRefusal(shop.apply, "--move m2");
  await succeed(shop.apply("--move m2"));
  expect(listNamedPins()).toContain("m2 10.200.1.11");
});

test("a successor takes over the tunnel address with a new key, and a removed machine is no peer", async () => {
  const shop = await openShop();
  shop.file.machines[1] = { ...shop.file.machines[1], role: "controller" };
  expect((await shop.apply("--replace m2 --dry-run")).output).toContain("cannot join again through the tunnel");

  powerOff(shop.cluster, shop.machines[1]);
  const successor = addMachine(shop.cluster, "m2");
  shop.file.machines[1] = { name: "m2", role: "worker", address: successor.host };
  hub.visit(shop);
  hub.addPeers(await succeed(shop.apply("--replace m2")));
  expect(hub.peers.get("10.200.1.11/32")).toBe(successor.hubKey);

  hub.visit(undefined);
  shop.file.machines.pop();
  const { output } = await succeed(shop.apply("--remove m2"));
  expect(output.match(/AllowedIPs.*/g)?.join()).toBe("AllowedIPs = 10.200.1.10/32");
  expect(listNamedPins()).toEqual(["m1 10.200.1.10"]);
});

test("a lost site is restored on its LAN, and keeps its tunnel addresses", async () => {
  const shop = await openShop();
  const controllers = [{ name: "m1", isSelf: true }];
  const name = await backUpCluster({ ...shop, operator: hub.operator }, {}, { controllers });
  hub.operator.put("shop.age", shop.cluster.bucket.get(name) ?? "");
  const successors = ["m1", "m2"].map((each) => addMachine(shop.cluster, each));
  shop.file.machines = shop.file.machines.map((entry, at) => ({ ...entry, address: successors[at]?.host }));
  hub.visit(shop);
  const restore = () => shop.apply("--restore --backup shop.age --powered-off m1");
  expect((await restore()).output).toContain("the old cluster is still running: m1");
  for (const machine of shop.machines) powerOff(shop.cluster, machine);
  hub.addPeers(await succeed(restore()));
  expect([...hub.peers.values()]).toEqual(successors.map(({ hubKey }) => hubKey ?? ""));
  hub.visit(undefined);
  expect((await succeed(shop.apply())).output).toContain("no change");
});
