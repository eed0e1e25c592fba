// budget: 400 s
/** Tests how automatic upgrades take turns through the upgrade lock, against a real API server. */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readUpgradeLease, readUpgradeLeaseRecord, acquireUpgradeLease } from "../../k0s/cluster/lease.ts";
import {
  postUpgradeLockRequest,
  readUpgradeLockResponse,
  listUpgradeRequestingNodes,
  withdrawUpgradeLockRequest,
} from "../../k0s/cluster/requests.ts";
import { readClusterNodes } from "../../k0s/nodes/drain.ts";
import { ADMIN_KUBECONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { requestWorkerUpgradeLock } from "../../supervisor/upgrade/auto/request-lock.ts";
import type { AutoUpgradeDependencies } from "../../supervisor/upgrade/auto/model.ts";
import { processWorkerUpgradeRequests } from "../../supervisor/upgrade/auto/grant.ts";
import {
  releaseUpgradeLockAfterTrial,
  acquireControllerUpgradeLock,
} from "../../supervisor/upgrade/auto/upgrade-lock.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { makeDocument } from "../support/document-fixture.ts";
import { sampleListedRelease } from "../support/releases.ts";
import { autoUpgradeDocument, createAutoUpgradeNode } from "../support/auto-upgrade-node.ts";
import { until } from "../../sandbox/until.ts";
import { KUBERNETES_BINARIES, type KubernetesTestCluster, startKubernetesTestCluster } from "./cluster.ts";
import { testNamespaceObject, TEST_NAMESPACE, makeNodeObject, createRunningPod } from "./objects.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(240_000);

const NAMES = ["c1", "c2", "c3"];
const directory = mkdtempSync(join(tmpdir(), "corium-turns-"));
let cluster: KubernetesTestCluster;

beforeAll(async () => {
  if (!KUBERNETES_BINARIES.every(isPrerequisiteMet)) return;
  cluster = await startKubernetesTestCluster();
  await until("kube-system", async () => (await cluster.kubectl("get", "ns", "kube-system")).exitCode === 0);
  await cluster.apply(testNamespaceObject, ...NAMES.map(makeNodeObject));
  for (const name of NAMES) {
    await cluster.patchStatus("node", name, { conditions: [{ type: "Ready", status: "True" }] });
    await createRunningPod(cluster, { name: `web-${name}`, on: name, app: "web" }, { owner: "ReplicaSet" });
  }
}, 120_000);
afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true });
});

/** Creates a node with in-memory slots and database that uses this cluster. */
function timerOn(
  name: string,
  role: string,
  host: Host,
): AutoUpgradeDependencies & Pick<ReturnType<typeof createAutoUpgradeNode>, "slots"> {
  const { automatic, slots } = createAutoUpgradeNode(
    autoUpgradeDocument("automatic: apply", role),
    undefined,
    undefined,
    name,
  );
  return { ...automatic, slots, host, paths: { stateDir: join(directory, name) } };
}

/** Returns a host with a single kubeconfig: the named kubelet's, or else the admin's. */
async function hostOf(kubelet?: string): Promise<Host> {
  const { host } = cluster;
  const [path, subject] =
    kubelet === undefined
      ? [ADMIN_KUBECONFIG_PATH, { commonName: "admin", organization: "system:masters" }]
      : [KUBELET_KUBECONFIG_PATH, { commonName: `system:node:${kubelet}`, organization: "system:nodes" }];
  const text = await cluster.kubeconfig(subject);
  return {
    ...(kubelet === undefined ? host : cluster.hostWith(text)),
    files: { ...host.files, readText: async (at, more) => (at === path ? ok(text) : host.files.readText(at, more)) },
    clock: { ...host.clock, sleep: (ms, signal) => host.clock.sleep(Math.min(ms, 300), signal) },
  };
}

async function cordoned(): Promise<readonly string[]> {
  const nodes = await readClusterNodes(cluster.host);
  if (!nodes.ok) throw new Error(nodes.error.message);
  return nodes.value.flatMap(({ name, isCordoned }) => (isCordoned ? name : []));
}

testNeeding(
  KUBERNETES_BINARIES,
  "three upgrade timers that fire together drain one node at a time, and all get the lock",
  async () => {
    const document = makeDocument({ role: "controller+worker" });
    const waiting = new Map(NAMES.map((name) => [name, timerOn(name, "controller+worker", cluster.host)]));
    while (waiting.size > 0) {
      const timers = [...waiting];
      const turns = await Promise.all(
        timers.map(([name, ports]) => acquireControllerUpgradeLock(ports, document, name, "1.1.0")),
      );
      const outcomes = turns.map((turn) => (turn.ok ? "goes" : turn.error.reason));
      expect(outcomes.toSorted()).toEqual(["goes", ...timers.slice(1).map(() => "lease" as const)]);
      const [name = "", ports] = timers[outcomes.indexOf("goes")] ?? [];
      waiting.delete(name);
      // A node that lost the race must not release the winner's lock or cordon.
      for (const other of waiting.values()) await releaseUpgradeLockAfterTrial(other);
      expect(await readUpgradeLease(cluster.host)).toMatchObject({ value: { holder: `the timer of ${name}` } });
      expect(await cordoned()).toEqual([name]);
      const pods = await cluster.kubectl(
        "get",
        "pods",
        "-n",
        TEST_NAMESPACE,
        "-o",
        "jsonpath={.items[*].spec.nodeName}",
      );
      expect(pods.stdout).toBe([...waiting.keys()].join(" "));
      if (ports !== undefined) await releaseUpgradeLockAfterTrial(ports);
      expect([await cordoned(), await readUpgradeLease(cluster.host)]).toEqual([[], ok(undefined)]);
    }
  },
);

testNeeding(
  KUBERNETES_BINARIES,
  "two workers that request the lock from three controllers get it one at a time",
  async () => {
    const names = ["w1", "w2"];
    await cluster.apply(...names.map(makeNodeObject));
    const waiting = new Map<string, ReturnType<typeof timerOn>>();
    for (const name of names) {
      await cluster.patchStatus("node", name, { conditions: [{ type: "Ready", status: "True" }] });
      await createRunningPod(cluster, { name: `web-${name}`, on: name, app: "web" }, { owner: "ReplicaSet" });
      waiting.set(name, timerOn(name, "worker", await hostOf(name)));
    }
    const admin = await hostOf();
    const controllers = NAMES.map((name) => timerOn(name, "controller", admin));
    const grant = async () =>
      expect(await Promise.all(controllers.map(processWorkerUpgradeRequests))).toEqual(NAMES.map(() => ok(undefined)));
    const release = sampleListedRelease("1.1.0");
    while (waiting.size > 0) {
      const timers = [...waiting];
      const requests = Promise.all(timers.map(([name, ports]) => requestWorkerUpgradeLock(ports, name, release)));
      await until("all are answered", async () => {
        await grant();
        return Bun.peek.status(requests) !== "pending";
      });
      const outcomes = (await requests).map((turn) => (turn.ok ? "goes" : turn.error.reason));
      expect(outcomes.toSorted()).toEqual(["goes", ...timers.slice(1).map(() => "lease" as const)]);
      const [name = "", ports] = timers[outcomes.indexOf("goes")] ?? [];
      waiting.delete(name);
      for (const other of waiting.values()) await releaseUpgradeLockAfterTrial(other);
      await grant();
      expect(await readUpgradeLease(admin)).toMatchObject({
        value: { holder: expect.stringContaining(`timer of ${name} `) },
      });
      expect(await cordoned()).toEqual([name]);
      const pods = await cluster.kubectl(
        "get",
        "pods",
        "-n",
        TEST_NAMESPACE,
        "-o",
        "jsonpath={.items[*].spec.nodeName}",
      );
      expect(pods.stdout).toBe([...waiting.keys()].join(" "));
      if (ports === undefined) throw new Error("nobody goes");
      // The last worker fails its trial boot.
      const failed = waiting.size > 0 ? [] : [{ role: "worker" as const, node: name, version: release.version }];
      ports.slots.failed = failed.map(() => ({ ...release, at: "", reason: "a panic" }));
      await releaseUpgradeLockAfterTrial(ports);
      await grant();
      expect([await cordoned(), await readUpgradeLease(admin), await listUpgradeRequestingNodes(admin)]).toEqual([
        [],
        ok(undefined),
        ok([]),
      ]);
      expect(await readUpgradeLeaseRecord(admin)).toMatchObject({ value: { failed } });
    }
  },
);

testNeeding(KUBERNETES_BINARIES, "a worker can request the lock only for itself", async () => {
  const worker = await hostOf("c1");
  const request = { id: "1", version: "1.1.0" };
  expect(await postUpgradeLockRequest(worker, "c2", request)).toMatchObject({
    error: { message: expect.stringContaining("403") },
  });
  expect(await withdrawUpgradeLockRequest(worker, "c2")).toMatchObject({
    error: { message: expect.stringContaining("403") },
  });
  expect(await readUpgradeLockResponse(worker, "c1")).toEqual(ok(undefined));
  expect(await listUpgradeRequestingNodes(await hostOf())).toEqual(ok([]));
});

testNeeding(KUBERNETES_BINARIES, "withdrawing a request succeeds if the worker's Node was deleted", async () => {
  expect(await withdrawUpgradeLockRequest(await hostOf("gone"), "gone")).toEqual(ok(undefined));
});

testNeeding(KUBERNETES_BINARIES, "a worker cannot take the Lease itself, even with an RBAC role", async () => {
  const worker = cluster.hostWith(
    await cluster.kubeconfig({ commonName: "system:node:c1", organization: "system:nodes" }),
  );
  const system = ["-n", "kube-system"];
  await cluster.kubectl("create", "role", "turns", ...system, "--resource=leases", "--verb=get,create,patch");
  await cluster.kubectl("create", "rolebinding", "turns", ...system, "--role=turns", "--group=system:nodes");
  await until("the role counts", async () => (await readUpgradeLease(worker)).ok);
  const refused = await acquireUpgradeLease(worker, "the timer of c1", 60);
  expect(refused).toMatchObject({ error: { message: expect.stringContaining("can only access leases in") } });
});
