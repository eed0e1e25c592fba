// budget: 900 s
/** Tests restoring the backup of three simulated controllers onto a fourth machine, and onto one of the three. */
import { asChecksWithFixes } from "../support/health-checks.ts";
import { Database } from "bun:sqlite";
import { afterEach, expect } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { createApi } from "../../supervisor/server/app.ts";
import { createAuthenticator } from "../../supervisor/server/caller.ts";
import { type ApiListener, listenOnTls } from "../../supervisor/server/listener.ts";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import { API_PORT } from "../../api/wire.ts";
import { isUnitActiveOrStarting } from "../../k0s/service/control.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { isOperationFinished } from "../../api/records.ts";
import { createCurrentDocumentReader } from "../../supervisor/node/document/current-document.ts";
import { loadOrCreateServerIdentity } from "../../supervisor/node/identity/server-identity.ts";
import { createStaleControllerWatcher } from "../../supervisor/cluster/stale-controller-watch.ts";
import { createControllerAddressWatcher } from "../../supervisor/cluster/controller-addresses-watch.ts";
import { type FenceWatcher, createRestoreFenceWatcher } from "../../supervisor/restore/fence-watch.ts";
import { testNeeding } from "../runner/needs.ts";
import { uploadAndRestoreBackup, createDecryptedBackup } from "../support/restoring.ts";
import { SIM_DATASTORE_PATHS } from "../qemu/k0s-sim/store.ts";
import { until } from "../../sandbox/until.ts";
import { createControllerPool } from "./controllers.ts";
import { type ContractMachine, createContractMachine } from "./machine.ts";

const NEEDS = ["the stand-in"];
const controllers = createControllerPool(22);
const listeners: ApiListener[] = [];
afterEach(async () => {
  for (const each of listeners.splice(0)) await each.close();
  await controllers.dispose();
});

/** All controllers share one host, so each needs an explicit address and etcd name. */
const documentOf = (name: string, { address }: ContractMachine, token?: string): string =>
  JSON.stringify({
    role: "controller",
    // A token from k0s itself stands for this directory.
    cluster: { name: "shop", kubeletDirectory: "/var/lib/k0s/kubelet" },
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

const open = async (index: number): Promise<ContractMachine> => createContractMachine(await controllers.open(index));

const portsOf = ({ host, state }: ContractMachine) => ({
  host,
  state,
  paths: nodePaths(),
  emit: () => {},
  document: () => createCurrentDocumentReader(state)()?.document,
});

/** Starts the machine's API on its own address, and the watcher that fences it and its peers. */
async function serve(machine: ContractMachine): Promise<FenceWatcher> {
  const { host, state, api, address } = machine;
  const standDown = createRestoreFenceWatcher(portsOf(machine));
  const identity = await loadOrCreateServerIdentity(host, nodePaths(), "corium");
  if (!identity.ok) throw new Error(identity.error.message);
  const { fetch: handle } = createApi({ ...api.services, standDown });
  listeners.push(
    await listenOnTls({
      ...identity.value,
      address,
      port: API_PORT,
      authenticate: createAuthenticator(state, host.clock),
      handle,
    }),
  );
  return standDown;
}

async function isRunning({ host }: ContractMachine): Promise<boolean> {
  const status = await host.systemd.status("k0scontroller.service");
  return status.ok && isUnitActiveOrStarting(status.value);
}

const waitForApi = (machine: ContractMachine) =>
  until("its cluster answers", async () => (await machine.kubectl("get", "nodes")).exitCode === 0);

async function add(to: ContractMachine, kind: "Namespace" | "Node", name: string): Promise<void> {
  to.k0s.write("/object.yaml", JSON.stringify({ apiVersion: "v1", kind, metadata: { name } }));
  expect((await to.kubectl("apply", "-f", to.k0s.host("/object.yaml"))).stderr).toBe("");
}

async function listNames(machine: ContractMachine, ...what: readonly string[]): Promise<readonly string[]> {
  const { stdout } = await machine.kubectl("get", ...what, "-o", "json");
  return (JSON.parse(stdout) as { items: { metadata: { name: string } }[] }).items.map(({ metadata }) => metadata.name);
}

const listTestNamespaces = async (machine: ContractMachine): Promise<readonly string[]> =>
  (await listNames(machine, "namespaces")).filter((name) => name.startsWith("made-"));

/**
 * Counts the matching objects in the controller's own datastore, which is what a backup captures. Its API would return
 * the leader's data.
 */
function countLocalObjects({ k0s }: ContractMachine, keyPattern: string): number {
  using datastore = new Database(k0s.host(`/var/lib/k0s/${SIM_DATASTORE_PATHS.etcd}`), { readonly: true });
  return datastore.query("SELECT key FROM objects WHERE key LIKE ?").all(keyPattern).length;
}

/**
 * Creates three controllers and a backup of c2, which joined the cluster. One namespace is created before the backup
 * and one after.
 */
async function threeWithBackup() {
  const all = [await open(1), await open(2), await open(3)] as const;
  const [a, b, c] = all;
  await a.firstBoot(documentOf("c1", a));
  await b.firstBoot(documentOf("c2", b, await a.token()));
  await c.firstBoot(documentOf("c3", c, await a.token()));
  for (const name of ["c1", "c2", "c3", "w1"]) await add(a, "Node", name);
  await add(a, "Namespace", "made-before");
  const k0s = await until("c2 has all of it", async () => {
    const isWhole = countLocalObjects(b, "etcdmembers%") === 3 && countLocalObjects(b, "%|made-before") === 1;
    if (!isWhole) return undefined;
    mkdirSync(b.k0s.host("/saved"));
    await b.k0s.run(["backup", "--save-path", "/saved"]);
    return readFileSync(b.k0s.host(`/saved/${readdirSync(b.k0s.host("/saved"))[0]}`));
  });
  const backup = await createDecryptedBackup(
    {
      hostname: "c2",
      role: "controller",
      datastore: "etcd",
      cluster: { name: "shop", id: computeClusterId(readFileSync(b.k0s.host("/var/lib/k0s/pki/ca.crt"), "utf8")) },
      controllers: all.map(({ address }, position) => ({ name: `c${position + 1}`, address, isSelf: position === 1 })),
      nodes: ["c1", "c2", "c3", "w1"],
    },
    { k0s, document: b.state.baseline.get()?.document.text ?? "" },
  );
  await add(a, "Namespace", "made-after");
  await add(a, "Node", "w2");
  return { a, b, c, backup };
}

/** Resets a stale controller and joins it again with a token from `to`. */
async function resetAndRejoin(former: ContractMachine, name: string, to: ContractMachine): Promise<ContractMachine> {
  await former.switchOff();
  expect((await former.k0s.run(["reset"])).exitCode).toBe(0);
  rmSync(former.k0s.host("/var/lib/corium"), { recursive: true });
  const rejoined = await createContractMachine(former);
  await rejoined.firstBoot(documentOf(name, rejoined, await to.token()));
  return rejoined;
}

testNeeding(
  NEEDS,
  "restores onto a machine with a new address, and two stale controllers rejoin",
  async () => {
    const { a, b, c, backup } = await threeWithBackup();
    const d = await open(4);
    const document = documentOf("c4", d);
    await a.switchOff();
    expect((await uploadAndRestoreBackup(d.api, backup, { document })).json["error"]).toStartWith(
      `the old cluster is still running: c2 (${b.address}), c3 (${c.address}) are reachable`,
    );
    for (const each of [b, c]) await each.switchOff();
    expect((await uploadAndRestoreBackup(d.api, backup, { document })).status).toBe(202);
    await d.firstBoot();

    expect(await listTestNamespaces(d)).toEqual(["made-before"]);
    expect((await d.k0s.run(["etcd", "member-list"])).stdout).toBe(`{"members":{"c4":"https://${d.address}:2380"}}\n`);
    const leases = await listNames(d, "leases", "-n", "kube-node-lease");
    const objects = [...(await listNames(d, "nodes")), ...(await listNames(d, "etcdmembers")), ...leases];
    expect(objects.filter((name) => /c[123]|w\d/.test(name))).toEqual(["w1"]);
    expect(readdirSync(d.k0s.host("/run/corium"))).not.toContain("restore");
    expect(readdirSync(d.k0s.directory)).not.toContain("tmp");

    const watch = createStaleControllerWatcher({ ...portsOf(d), memoryPath: "/run/corium/former.json" });
    const healthProblems = async () =>
      watch.round().then(() => asChecksWithFixes(watch.healthProblems()).map(({ message }) => message));
    expect(await healthProblems()).toEqual([]);
    await b.switchOn();
    await until("the one that was switched on is told", async () => (await healthProblems()).length > 0);
    expect(await healthProblems()).toEqual([expect.stringContaining(`cctl reset ${b.address} --destroy-cluster`)]);
    expect(d.state.events.last().filter(({ kind }) => kind === "former-controller")).toHaveLength(1);

    const joined = [await resetAndRejoin(b, "c2", d), await resetAndRejoin(c, "c3", d)];
    expect([await d.members(), await healthProblems()]).toEqual([["c2", "c3", "c4"], []]);
    await d.switchOff();
    for (const each of joined) {
      await waitForApi(each);
      expect(await listTestNamespaces(each)).toEqual(["made-before"]);
    }
  },
  280_000,
);

testNeeding(
  NEEDS,
  "restores over an existing controller; the other two start no k0s when powered on together, and one rejoins",
  async () => {
    const { a, b, c, backup } = await threeWithBackup();
    await until("c3 has all of it", async () => (await listNames(c, "nodes")).includes("w2"));
    const { answer } = await uploadAndRestoreBackup(c.api, backup, { isDry: true });
    expect(answer.former.map(({ name, isAnswering }) => [name, isAnswering])).toEqual([
      ["c1", true],
      ["c2", true],
    ]);
    expect(answer.lost[1]).toEndWith(": w2");
    for (const each of [c, a, b]) await createControllerAddressWatcher(portsOf(each)).round();
    for (const each of [c, a, b]) await each.switchOff();
    const restore = async () => {
      const { operation } = (await uploadAndRestoreBackup(c.api, backup)).answer;
      return until("it is over", async () =>
        c.state.operations.list().find(({ id, phase }) => id === operation && isOperationFinished(phase)),
      );
    };

    // When the restore fails, k0s leaves the keys in its temporary directory and partial data in its data directory.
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
    expect([ended.failureReason, await listTestNamespaces(c), await c.members()]).toEqual([
      undefined,
      ["made-before"],
      ["c3"],
    ]);

    const restored = await serve(c);
    await Promise.all([a.switchOn(), b.switchOn()]);
    expect([await isRunning(a), await isRunning(b)]).toEqual([false, false]);

    const rejoined = await resetAndRejoin(a, "c1", c);
    const joined = await serve(rejoined);
    await createControllerAddressWatcher(portsOf(rejoined)).round();
    await restored.round();
    await joined.round();
    await rejoined.switchOff();
    await rejoined.switchOn();
    await waitForApi(rejoined);
    expect([await listTestNamespaces(rejoined), asChecksWithFixes(joined.healthProblems())]).toEqual([
      ["made-before"],
      [],
    ]);
  },
  280_000,
);

testNeeding(
  NEEDS,
  "an old cluster that is running is fenced by a restored node at an unknown address, and can be unfenced",
  async () => {
    const { a, b, c, backup } = await threeWithBackup();
    await until("both have all of it", async () =>
      [b, c].every((each) => countLocalObjects(each, "%|made-after") === 1),
    );
    for (const each of [a, b, c]) await each.switchOff();
    const d = await open(4);
    await uploadAndRestoreBackup(d.api, backup, { document: documentOf("c4", d) });
    await d.firstBoot();
    const former = [await serve(b), await serve(c)];
    const switchOnBoth = () => Promise.all([b.switchOn(), c.switchOn()]);
    await switchOnBoth();
    await waitForApi(b);

    const restored = await serve(d);
    await restored.round();
    await Promise.all(former.map((each) => each.round()));
    expect([await isRunning(b), await isRunning(c), await listTestNamespaces(d)]).toEqual([
      false,
      false,
      ["made-before"],
    ]);
    await switchOnBoth();
    expect([await isRunning(b), await isRunning(c)]).toEqual([false, false]);

    for (const each of former) expect((await each.overrule("ann")).ok).toBe(true);
    for (const each of [restored, ...former]) await each.round();
    await waitForApi(b);
    expect((await listTestNamespaces(b)).toSorted()).toEqual(["made-after", "made-before"]);
  },
  280_000,
);
