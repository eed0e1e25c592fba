/** Tests that a cluster file reaches only its own machines, in a store that knows others of the same names. */
import { afterAll, afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import type { PinnedNode } from "../../cctl/store/pins.ts";
import { listRecoveryKeys } from "../../cctl/store/recovery-keys.ts";
import { putReleasedFiles } from "../released/fixtures.ts";
import releasedStore from "../released/testdata/store-8d5b85a8.json";
import { createQuietCctlContext } from "../support/boot-media.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { NEW_STORY_RELEASE, createTempBundleDirectory, installFakeSlots } from "./story-upgrades.ts";

setDefaultTimeout(300_000);

const STORE = "/home/ann/.corium";
const bundles = createTempBundleDirectory();
afterAll(() => bundles[Symbol.dispose]());
const UPGRADE = `upgrade ${bundles.write(NEW_STORY_RELEASE)}`;
const COMMANDS = [
  `${UPGRADE} --yes`,
  "upgrade --status",
  "status",
  "ui --no-open",
  "cluster shutdown --yes",
  "cluster apply --yes --timeout 1s",
];

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

/** In this file, a machine's key in the site is the last number of its address and of its MAC address. */
const nodeOf = (number: number) => site.node(String(number));
const at = (number: number) => ({ address: nodeOf(number).address });
const withMac = (number: number) => ({ mac: `52:54:00:00:00:${number}` });
const hostsIn = (text: string): readonly number[] => [
  ...new Set([...text.matchAll(/127\.0\.0\.(\d+):/g)].map(([, number]) => Number(number))),
];

async function run(line: string): Promise<string> {
  const { status, out, all } = await site.cctl(line);
  if (status !== 0) throw new Error(all);
  return out;
}

/** Writes a file whose machines are named c1, w1, w2 and so on. */
function writeFile(path: string, cluster: string, places: readonly object[], fields = ""): void {
  const machines = places.map((place, index) => ({
    ...(index === 0 ? { name: "c1", role: "controller" } : { name: `w${index}`, role: "worker" }),
    ...place,
  }));
  site.operator.put(path, `all: { cluster: { name: ${cluster} }, ${fields} }\nmachines: ${JSON.stringify(machines)}\n`);
}

/** Creates a cluster with its own CA and members. `cluster` is its name, and may go on with further fields. */
async function create(
  path: string,
  cluster: string,
  numbers: readonly number[],
  placeOf: (number: number) => object = at,
): Promise<string> {
  for (const number of numbers) await site.boot(String(number), number);
  writeFile(path, cluster, numbers.map(placeOf));
  site.startAnotherCluster();
  const out = await run(`cluster apply -f ${path} --yes`);
  for (const number of numbers) installFakeSlots(nodeOf(number));
  return out;
}

const readStore = () =>
  ["config.yaml", "clusters/shop.json", "clusters/shop@2.json"].map((name) => site.operator.text(`${STORE}/${name}`));

const listPins = async () => (JSON.parse(await run("nodes --offline -o json")) as { nodes: PinnedNode[] }).nodes;

async function expectAllCommandsRefuse(path: string, reason: RegExp, numbers: readonly number[]): Promise<void> {
  const snapshot = async () => [
    readStore(),
    await Promise.all(numbers.map((number) => run(`operations ${at(number).address} -o json`))),
  ];
  const before = await snapshot();
  for (const command of COMMANDS) {
    const { status, all } = await site.cctl(`${command} -f ${path}`);
    expect([command, status !== 0, all]).toEqual([command, true, expect.stringMatching(reason)]);
  }
  expect(await snapshot()).toEqual(before);
}

describe("every command refuses a file that has", () => {
  beforeEach(async () => {
    await create("a.yaml", "shop", [11, 21]);
  });

  test("the same names, but other addresses or MAC addresses", async () => {
    writeFile("b.yaml", "shop", [{ address: "127.0.0.12:1" }, { address: "127.0.0.22:1" }]);
    await expectAllCommandsRefuse("b.yaml", /not enrolled yet|no response/, [11, 21]);
    writeFile("b.yaml", "shop", [12, 22].map(withMac));
    await expectAllCommandsRefuse("b.yaml", /not enrolled yet|its address is unknown/, [11, 21]);
  });

  test("the same addresses, but another cluster name", async () => {
    writeFile("b.yaml", "staging", [11, 21].map(at));
    await expectAllCommandsRefuse("b.yaml", /(belongs to|c1 of) cluster shop/, [11, 21]);
    expect(JSON.parse((await site.cctl("status -f b.yaml -o json")).out)).toEqual({
      status: "failed",
      error: expect.objectContaining({ code: "other-cluster" }),
      changes: [],
      machines: [],
    });
  });

  test("the worker of another cluster of the same name", async () => {
    await create("b.yaml", "shop", [12, 22]);
    writeFile("b.yaml", "shop", [12, 21].map(at));
    const reason = /w1 .* and c1 .* different clusters/;
    await expectAllCommandsRefuse("b.yaml", reason, [12, 21]);
  });
});

test("every command refuses a node in service that has another MAC address", async () => {
  await create("a.yaml", "shop", [11]);
  writeFile("b.yaml", "shop", [{ ...at(11), ...withMac(12) }]);
  await expectAllCommandsRefuse("b.yaml", /no network interface with the MAC address 52:54:00:00:00:12/, [11]);
});

describe("of two clusters from one template", () => {
  beforeEach(async () => {
    await create("a.yaml", "shop", [11, 21]);
    expect(await create("b.yaml", "shop", [12, 22])).toMatch(/creates a separate one[^]*shop@2\.kubeconfig/);
  });

  test("each plan shows its cluster's ID and addresses, also if a colleague's file has only MAC addresses", async () => {
    await run("pki issue --name bob --role admin --to /bob");
    writeFile("b.yaml", "shop", [12, 22].map(withMac), "registries: [{ host: r.example.net, user: u, password: p }]");
    const { clusterID = "unknown" } = await nodeOf(12).services.status.node();
    for (const command of [UPGRADE, "cluster shutdown", "cluster apply"]) {
      const out = await run(`${command} -f b.yaml --dry-run --dir /bob`);
      expect(out).toContain(`cluster shop (ID ${clusterID.slice(0, 8)})`);
      expect(new Set(hostsIn(out))).toEqual(new Set([12, 22]));
    }
  });

  test("a list of nodes cannot mix them", async () => {
    const [first, second, worker] = [11, 12, 22].map((number) => at(number).address);
    for (const line of [`upgrade ${first} ${worker}`, `cluster sans ${first} ${second} --add a.example.net`])
      expect((await site.cctl(`${line} --yes`)).err).toContain("is not a member of the same cluster as");
  });

  test("a suggested command names the file of its own cluster", async () => {
    writeFile("b.yaml", "shop", [at(12)]);
    expect(await run("cluster apply -f b.yaml")).toContain("cctl cluster apply -f b.yaml --remove w1\n");
  });

  test("neither loses a name to a third node", async () => {
    await run(`trust 127.0.0.23:1 --name w1 --fingerprint SHA256:${"A".repeat(43)}`);
    expect(hostsIn((await site.cctl("reboot w1 --yes")).err)).toEqual([21, 22, 23]);
  });
});

test("two first runs of one file at the same time share one record", async () => {
  await create("a.yaml", "shop", [11, 21]);
  await run("pki issue --name bob --role admin --to /bob");
  await Promise.all([1, 2].map(() => run("cluster apply -f a.yaml --no-kubeconfig --dir /bob")));
  expect(hostsIn(await run("cluster shutdown -f a.yaml --dry-run --dir /bob"))).toEqual([21, 11]);
  expect(site.operator.paths("/bob/clusters/")).toEqual(["/bob/clusters/shop.json"]);
});

test("a second cluster with the same name and endpoint is refused until it gets another name", async () => {
  await create("a.yaml", "shop, endpoint: 10.0.0.50", [11]);
  const refusal = await create("b.yaml", "shop, endpoint: 10.0.0.50", [12]).catch(String);
  expect(refusal).toContain("if this is another cluster, choose another name");
  writeFile("b.yaml", "depot, endpoint: 10.0.0.50", [at(12)]);
  expect(await run("cluster apply -f b.yaml --yes")).toContain("cluster depot: applied");
});

test("fifty sites from one template keep their own names, records and recovery keys in one store", async () => {
  const numbers = Array.from({ length: 50 }, (_, index) => 11 + index);
  for (const number of numbers) {
    await site.boot(String(number), number, { isLive: true });
    Object.assign(nodeOf(number).services, { install: {} });
    writeFile(`${number}.yaml`, "shop", [at(number)], "install: { disk: { serial: A }, wipe: true, encrypt: tpm2 }");
    site.startAnotherCluster();
    await run(`cluster apply -f ${number}.yaml --yes`);
  }
  const context = createQuietCctlContext(site.operator);
  const keys = new Set<string>();
  for (const [index, number] of numbers.entries()) {
    const node = nodeOf(number);
    expect(hostsIn(await run(`cluster shutdown -f ${number}.yaml --dry-run`))).toEqual([number]);
    const record = site.operator.text(`${STORE}/clusters/shop${index === 0 ? "" : `@${index + 1}`}.json`);
    expect(JSON.parse(record ?? "")).toMatchObject({ machines: { c1: { fingerprint: node.fingerprint } } });
    const stored = await listRecoveryKeys(context, node);
    expect(stored.keys).toHaveLength(1);
    for (const { key } of stored.keys) keys.add(key.reveal());
  }
  expect(keys.size).toBe(50);
  expect(await run("cluster apply -f 35.yaml")).toMatch(/no change[^]*shop@25\.kubeconfig/);
  const { status, err } = await site.cctl("reboot c1 --yes");
  expect([status, hostsIn(err)]).toEqual([2, numbers]);
});

describe("when two machines trade addresses", () => {
  /** Opens an address for each machine. Reversing `numbers` makes them trade. */
  async function openLeases(numbers: readonly number[]) {
    const servers = numbers.map((_, index) =>
      createServer((socket) => {
        const [host, port] = at(numbers[index] ?? 0).address.split(":");
        const upstream = connect(Number(port), host).on("error", () => socket.destroy());
        socket.on("error", () => upstream.destroy());
        socket.pipe(upstream).pipe(socket);
      }),
    );
    for (const server of servers) await once(server.listen(0, "127.0.0.1"), "listening");
    const places = servers.map((server) => ({ address: `127.0.0.1:${(server.address() as AddressInfo).port}` }));
    return {
      placeOf: (number: number) => places[numbers.indexOf(number)] ?? at(number),
      [Symbol.dispose]: () => servers.forEach((server) => server.close()),
    };
  }

  test("a refused dry run leaves the store alone, and with the corrected file each keeps its name", async () => {
    const numbers = [21, 22];
    using leases = await openLeases(numbers);
    await create("a.yaml", "shop", [11, 21, 22], leases.placeOf);
    const before = readStore();
    numbers.reverse();
    expect((await site.cctl("cluster apply -f a.yaml --dry-run")).err).toContain("refused by w1, w2");
    expect(readStore()).toEqual(before);
    expect((await site.cctl("reboot w1 --yes")).err).toContain("different certificate fingerprint");
    writeFile("a.yaml", "shop", [11, 21, 22].map(leases.placeOf));
    expect(await run("cluster apply -f a.yaml")).toContain("no change");
    for (const name of ["w1", "w2"]) expect(await run(`status ${name} -o json`)).toContain(`"hostname":"${name}"`);
  });

  test("a file does not follow its address to the namesake in another cluster", async () => {
    const numbers = [11, 12];
    using leases = await openLeases(numbers);
    await create("a.yaml", "shop", [11], leases.placeOf);
    await create("b.yaml", "shop", [12], leases.placeOf);
    numbers.reverse();
    const before = readStore();
    expect((await site.cctl("cluster apply -f a.yaml --yes")).out).toContain("is not the c1 that you know there");
    expect(readStore()).toEqual(before);
    writeFile("a.yaml", "shop", [leases.placeOf(11)]);
    await run(`trust ${leases.placeOf(11).address}`);
    expect(await run("cluster apply -f a.yaml")).toMatch(/no change[^]* shop\.kubeconfig/);
  });
});

test("apply repairs local names that were swapped, and keeps one that the operator chose", async () => {
  await create("a.yaml", "shop", [11, 21, 22]);
  await run("rename c1 boss");
  const before = await listPins();
  for (const names of ["w1 spare", "w2 w1", "spare w2"]) await run(`rename ${names}`);
  await run("cluster apply -f a.yaml");
  expect(await listPins()).toEqual(before);
});

test("a new machine that turns out to be the wrong one gets no name", async () => {
  const node = await site.boot("11", 11, { isClaimed: false });
  writeFile("a.yaml", "shop", [{ ...at(11), ...withMac(12) }]);
  expect((await site.cctl("cluster apply -f a.yaml", { answers: ["y", node.code()] })).err).toContain("refused by c1");
  expect(await listPins()).toEqual([{ address: node.address, fingerprint: node.fingerprint }]);
});

test("the store and the files of 8d5b85a8 work unedited", async () => {
  await create("shop.yaml", "shop, endpoint: 10.0.0.50", [11, 21, 22]);
  await create("depot.yaml", "depot", [13, 23]);
  putReleasedFiles(site.operator, releasedStore, ({ address }) => nodeOf(hostsIn(address)[0] ?? 0));
  await run("pki issue --name bob --role admin --to /bob");
  for (const [name, numbers] of Object.entries({ shop: [11, 21, 22], depot: [13, 23] })) {
    for (const store of [STORE, "/bob"]) {
      expect(hostsIn(await run(`${UPGRADE} -f ${name}.yaml --dry-run --dir ${store}`))).toEqual(numbers);
      expect(await run(`cluster apply -f ${name}.yaml --dir ${store}`)).toMatch(
        new RegExp(`no change[^]* ${name}\\.kubeconfig`),
      );
    }
  }
});
