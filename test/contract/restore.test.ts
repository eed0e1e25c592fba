// budget: 900 s
/** Three controllers, as processes of the stand-in: their backup is restored onto a fourth machine, and onto one of them. */
import { Database } from "bun:sqlite";
import { afterEach, expect } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { createApi } from "../../supervisor/server/app.ts";
import { createDoor } from "../../supervisor/server/caller.ts";
import { type Listener, listenOnTls } from "../../supervisor/server/listener.ts";
import { clusterIdOf } from "../../lib/archive/archive.ts";
import { API_PORT } from "../../api/wire.ts";
import { isUp } from "../../k0s/service/control.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { isOver } from "../../state/model.ts";
import { documentReader } from "../../supervisor/node/known-document.ts";
import { openServerIdentity } from "../../supervisor/node/server-identity.ts";
import { formerWatcher } from "../../supervisor/watches/former-watch.ts";
import { peersWatcher } from "../../supervisor/watches/peers-watch.ts";
import { type StandDownWatcher, standDownWatcher } from "../../supervisor/restore/fence-watch.ts";
import { testNeeding } from "../runner/needs.ts";
import { askToRestore, openedBackup } from "../support/restoring.ts";
import { DATASTORES } from "../qemu/k0s-sim/store.ts";
import { until } from "../../sandbox/until.ts";
import { openControllers } from "./controllers.ts";
import { type Machine, openMachine } from "./machine.ts";

const NEEDS = ["the stand-in"];
const controllers = openControllers(22);
const listeners: Listener[] = [];
afterEach(async () => {
  for (const each of listeners.splice(0)) await each.close();
  await controllers.dispose();
});

/** On one host each has to be told its address and its name in etcd. */
const documentOf = (name: string, { address }: Machine, token?: string): string =>
  JSON.stringify({
    role: "controller",
    cluster: { name: "shop" },
    node: { name },
    ...(token === undefined ? {} : { join: { token } }),
    k0s: {
      patch: {
        spec: {
          api: { address, onlyBindToAddress: true },
          storage: { etcd: { peerAddress: address, extraArgs: { name } } },
        },
      },
    },
  });

const open = async (index: number): Promise<Machine> => openMachine(await controllers.open(index));

const portsOf = ({ host, state }: Machine) => ({
  host,
  state,
  paths: nodePaths(),
  say: () => {},
  document: () => documentReader(state)()?.document,
});

/** Its API on its own address, and the watch that makes it and others stand down. */
async function serve(machine: Machine): Promise<StandDownWatcher> {
  const { host, state, api, address } = machine;
  const standDown = standDownWatcher(portsOf(machine));
  const identity = await openServerIdentity(host, nodePaths(), "corium");
  if (!identity.ok) throw new Error(identity.error.message);
  const { handle } = createApi({ ...api.services, standDown });
  listeners.push(
    await listenOnTls({ ...identity.value, address, port: API_PORT, door: createDoor(state, host.clock), handle }),
  );
  return standDown;
}

async function isRunning({ host }: Machine): Promise<boolean> {
  const status = await host.systemd.status("k0scontroller.service");
  return status.ok && isUp(status.value);
}

const untilItAnswers = (machine: Machine) =>
  until("its cluster answers", async () => (await machine.kubectl("get", "nodes")).exitCode === 0);

async function add(to: Machine, kind: "Namespace" | "Node", name: string): Promise<void> {
  to.k0s.write("/object.yaml", JSON.stringify({ apiVersion: "v1", kind, metadata: { name } }));
  expect((await to.kubectl("apply", "-f", to.k0s.host("/object.yaml"))).stderr).toBe("");
}

async function names(of: Machine, ...what: readonly string[]): Promise<readonly string[]> {
  const { stdout } = await of.kubectl("get", ...what, "-o", "json");
  return (JSON.parse(stdout) as { items: { metadata: { name: string } }[] }).items.map(({ metadata }) => metadata.name);
}

const own = async (of: Machine): Promise<readonly string[]> =>
  (await names(of, "namespaces")).filter((name) => name.startsWith("made-"));

/** How many such objects are in its own datastore, which is what is backed up. Its API answers with the leader's. */
function copiedBy({ k0s }: Machine, keyPattern: string): number {
  using datastore = new Database(k0s.host(`/var/lib/k0s/${DATASTORES.etcd}`), { readonly: true });
  return datastore.query("SELECT key FROM objects WHERE key LIKE ?").all(keyPattern).length;
}

/** The backup is c2's, which joined. One namespace is older than it, and one is newer. */
async function threeWithBackup() {
  const all = [await open(1), await open(2), await open(3)] as const;
  const [a, b, c] = all;
  await a.firstBoot(documentOf("c1", a));
  await b.firstBoot(documentOf("c2", b, await a.token()));
  await c.firstBoot(documentOf("c3", c, await a.token()));
  for (const name of ["c1", "c2", "c3", "w1"]) await add(a, "Node", name);
  await add(a, "Namespace", "made-before");
  const k0s = await until("c2 has all of it", async () => {
    const isWhole = copiedBy(b, "etcdmembers%") === 3 && copiedBy(b, "%|made-before") === 1;
    if (!isWhole) return undefined;
    mkdirSync(b.k0s.host("/saved"));
    await b.k0s.run(["backup", "--save-path", "/saved"]);
    return readFileSync(b.k0s.host(`/saved/${readdirSync(b.k0s.host("/saved"))[0]}`));
  });
  const backup = await openedBackup(
    {
      hostname: "c2",
      role: "controller",
      datastore: "etcd",
      cluster: { name: "shop", id: clusterIdOf(readFileSync(b.k0s.host("/var/lib/k0s/pki/ca.crt"), "utf8")) },
      controllers: all.map(({ address }, at) => ({ name: `c${at + 1}`, address, isSelf: at === 1 })),
      nodes: ["c1", "c2", "c3", "w1"],
    },
    { k0s, document: b.state.baseline.get()?.document.text ?? "" },
  );
  await add(a, "Namespace", "made-after");
  await add(a, "Node", "w2");
  return { a, b, c, backup };
}

/** What a reset leaves of it, claimed again with a token of `to`. */
async function joinAnew(former: Machine, name: string, to: Machine): Promise<Machine> {
  await former.switchOff();
  expect((await former.k0s.run(["reset"])).exitCode).toBe(0);
  rmSync(former.k0s.host("/var/lib/corium"), { recursive: true });
  const anew = await openMachine(former);
  await anew.firstBoot(documentOf(name, anew, await to.token()));
  return anew;
}

testNeeding(
  NEEDS,
  "onto another machine with another address: its objects are there, and two former controllers join again",
  async () => {
    const { a, b, c, backup } = await threeWithBackup();
    const d = await open(4);
    const document = documentOf("c4", d);
    await a.switchOff();
    expect((await askToRestore(d.api, backup, { document })).json["error"]).toStartWith(
      `the former cluster is still there: c2 (${b.address}), c3 (${c.address}) answer`,
    );
    for (const each of [b, c]) await each.switchOff();
    expect((await askToRestore(d.api, backup, { document })).status).toBe(202);
    await d.firstBoot();

    expect(await own(d)).toEqual(["made-before"]);
    expect((await d.k0s.run(["etcd", "member-list"])).stdout).toBe(`{"members":{"c4":"https://${d.address}:2380"}}\n`);
    const leases = await names(d, "leases", "-n", "kube-node-lease");
    const objects = [...(await names(d, "nodes")), ...(await names(d, "etcdmembers")), ...leases];
    expect(objects.filter((name) => /c[123]|w\d/.test(name))).toEqual(["w1"]);
    expect(readdirSync(d.k0s.host("/run/corium"))).not.toContain("restore");
    expect(readdirSync(d.k0s.directory)).not.toContain("tmp");

    const watch = formerWatcher({ ...portsOf(d), memoryPath: "/run/corium/former.json" });
    const troubles = async () => watch.round().then(() => watch.troubles().map(({ message }) => message));
    expect(await troubles()).toEqual([]);
    await b.switchOn();
    await until("the one that was switched on is told", async () => (await troubles()).length > 0);
    expect(await troubles()).toEqual([expect.stringContaining(`cctl reset ${b.address} --destroy-cluster`)]);
    expect(d.state.events.last().filter(({ kind }) => kind === "former-controller")).toHaveLength(1);

    const joined = [await joinAnew(b, "c2", d), await joinAnew(c, "c3", d)];
    expect([await d.members(), await troubles()]).toEqual([["c2", "c3", "c4"], []]);
    await d.switchOff();
    for (const each of joined) {
      await untilItAnswers(each);
      expect(await own(each)).toEqual(["made-before"]);
    }
  },
  280_000,
);

testNeeding(
  NEEDS,
  "onto one of them, over its data: the other two, switched on together, start no k0s, and one joins anew",
  async () => {
    const { a, b, c, backup } = await threeWithBackup();
    await until("c3 has all of it", async () => (await names(c, "nodes")).includes("w2"));
    const { answer } = await askToRestore(c.api, backup, { isDry: true });
    expect(answer.former.map(({ name, isAnswering }) => [name, isAnswering])).toEqual([
      ["c1", true],
      ["c2", true],
    ]);
    expect(answer.lost[1]).toEndWith(": w2");
    for (const each of [c, a, b]) await peersWatcher(portsOf(each)).round();
    for (const each of [c, a, b]) await each.switchOff();
    const restore = async () => {
      const { operation } = (await askToRestore(c.api, backup)).answer;
      return until("it is over", async () =>
        c.state.operations.list().find(({ id, phase }) => id === operation && isOver(phase)),
      );
    };

    // k0s leaves the keys in its temporary folder then, and half of its work in its own.
    c.k0s.write("/etc/k0s/sim-faults/restore-fails", "");
    const members = () => readFileSync(c.k0s.host("/var/lib/k0s/etcd/members.json"), "utf8");
    const before = members();
    expect(await restore()).toMatchObject({
      phase: "rolled-back",
      failureReason: expect.stringContaining("k0s restore"),
    });
    expect([members(), readdirSync(c.k0s.host("/run/corium")).includes("restore")]).toEqual([before, false]);
    rmSync(c.k0s.host("/etc/k0s/sim-faults/restore-fails"));

    const ended = await restore();
    expect([ended.failureReason, await own(c), await c.members()]).toEqual([undefined, ["made-before"], ["c3"]]);

    const restored = await serve(c);
    await Promise.all([a.switchOn(), b.switchOn()]);
    expect([await isRunning(a), await isRunning(b)]).toEqual([false, false]);

    const anew = await joinAnew(a, "c1", c);
    const joined = await serve(anew);
    await peersWatcher(portsOf(anew)).round();
    await restored.round();
    await joined.round();
    await anew.switchOff();
    await anew.switchOn();
    await untilItAnswers(anew);
    expect([await own(anew), joined.troubles()]).toEqual([["made-before"], []]);
  },
  280_000,
);

testNeeding(
  NEEDS,
  "an old cluster that runs when the restored node comes, from an address that it does not know, ends, and can be had back",
  async () => {
    const { a, b, c, backup } = await threeWithBackup();
    await until("both have all of it", async () => [b, c].every((each) => copiedBy(each, "%|made-after") === 1));
    for (const each of [a, b, c]) await each.switchOff();
    const d = await open(4);
    await askToRestore(d.api, backup, { document: documentOf("c4", d) });
    await d.firstBoot();
    const former = [await serve(b), await serve(c)];
    const switchOnBoth = () => Promise.all([b.switchOn(), c.switchOn()]);
    await switchOnBoth();
    await untilItAnswers(b);

    const restored = await serve(d);
    await restored.round();
    await Promise.all(former.map((each) => each.round()));
    expect([await isRunning(b), await isRunning(c), await own(d)]).toEqual([false, false, ["made-before"]]);
    await switchOnBoth();
    expect([await isRunning(b), await isRunning(c)]).toEqual([false, false]);

    for (const each of former) expect((await each.overrule("ann")).ok).toBe(true);
    for (const each of [restored, ...former]) await each.round();
    await untilItAnswers(b);
    expect((await own(b)).toSorted()).toEqual(["made-after", "made-before"]);
  },
  280_000,
);
