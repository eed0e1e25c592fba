// budget: 120 s
/** Tests the upgrade Lease and controller heartbeats against a real API server. */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { readUpgradeLease, releaseUpgradeLease, acquireUpgradeLease } from "../../k0s/cluster/lease.ts";
import { checkOtherControllersAlive } from "../../k0s/cluster/spare.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { KUBERNETES_BINARIES, type KubernetesTestCluster, startKubernetesTestCluster } from "./cluster.ts";

let cluster: KubernetesTestCluster;

beforeAll(async () => {
  if (!KUBERNETES_BINARIES.every(isPrerequisiteMet)) return;
  cluster = await startKubernetesTestCluster();
  const hasNamespaces = async () =>
    (await cluster.kubectl("get", "ns", "kube-system", "kube-node-lease")).exitCode === 0;
  await until("the namespaces of leases", hasNamespaces);
}, 120_000);
afterAll(() => cluster?.stop());

const deleteLease = () =>
  cluster.kubectl("delete", "lease", "-n", "kube-system", "corium-upgrade", "--ignore-not-found");

describe("the upgrade Lease", () => {
  testNeeding(KUBERNETES_BINARIES, "belongs to one holder until that holder releases it", async () => {
    const { host } = cluster;
    expect(await releaseUpgradeLease(host, "ann")).toEqual(ok(undefined));
    expect(await readUpgradeLease(host)).toEqual(ok(undefined));
    const taken = await acquireUpgradeLease(host, "ann", 600);
    expect(taken).toMatchObject({ value: { holder: "ann" } });
    expect(await readUpgradeLease(host)).toEqual(taken);
    const refused = await acquireUpgradeLease(host, "bob", 600);
    expect(refused).toMatchObject({
      error: { code: "lease-held", message: expect.stringMatching(/^ann is upgrading/) },
    });
    await releaseUpgradeLease(host, "bob");
    expect(await readUpgradeLease(host)).toEqual(taken);
    await releaseUpgradeLease(host, "ann");
    expect(await acquireUpgradeLease(host, "bob", 600)).toMatchObject({ value: { holder: "bob" } });
  });

  testNeeding(KUBERNETES_BINARIES, "expires unless it is renewed", async () => {
    await deleteLease();
    const at = (minutes: number): Host => ({
      ...cluster.host,
      clock: { ...cluster.host.clock, nowMs: () => Date.UTC(2026, 0, 1, 0, minutes) },
    });
    await acquireUpgradeLease(at(0), "ann", 600);
    expect(await acquireUpgradeLease(at(9), "ann", 600)).toEqual(ok({ holder: "ann", untilMs: at(19).clock.nowMs() }));
    expect(await acquireUpgradeLease(at(18), "bob", 600)).toMatchObject({ error: { code: "lease-held" } });
    expect(await acquireUpgradeLease(at(19), "bob", 600)).toMatchObject({ value: { holder: "bob" } });
  });

  testNeeding(KUBERNETES_BINARIES, "is not acquired by a client that loses a race for it", async () => {
    const overtaken: Host = {
      ...cluster.host,
      exec: async (request) => {
        if (!request.argv.includes("get")) await acquireUpgradeLease(cluster.host, "ann", 600);
        return cluster.host.exec(request);
      },
    };
    await deleteLease();
    // The first round races to create the object, and the second to take one that has no holder.
    for (let round = 0; round < 2; round += 1) {
      expect(await acquireUpgradeLease(overtaken, "bob", 600)).toMatchObject({ error: { code: "lease-held" } });
      expect(await readUpgradeLease(cluster.host)).toMatchObject({ value: { holder: "ann" } });
      await releaseUpgradeLease(cluster.host, "ann");
    }
  });

  testNeeding(KUBERNETES_BINARIES, "is not reported as free to a client that may not read it", async () => {
    const stranger = cluster.hostWith(await cluster.kubeconfig({ commonName: "nobody", organization: "none" }));
    expect(await readUpgradeLease(stranger)).toMatchObject({ error: { code: "kubernetes" } });
  });
});

describe("taking a controller out of service", () => {
  let renewals = 0;
  const renew = (name: string, holderIdentity = `run-of-${name}`): Promise<void> =>
    cluster.apply({
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata: { name: `k0s-ctrl-${name}`, namespace: "kube-node-lease" },
      spec: { holderIdentity, leaseTransitions: (renewals += 1) },
    });

  /**
   * Pretends that the test's one-member etcd has three members. `betweenPolls` simulates what their k0s processes do
   * between two polls.
   */
  function hostWithThreeMembers(betweenPolls: () => Promise<unknown>): Host {
    const { host } = cluster;
    let nowMs = 0;
    const stdout = JSON.stringify({ members: { C1: "https://c1:2380", c2: "https://c2:2380", c3: "https://c3:2380" } });
    const sleep = async (): Promise<void> => {
      nowMs += 30_000;
      await betweenPolls();
    };
    return {
      ...host,
      clock: { ...host.clock, monotonicMs: () => nowMs, sleep },
      exec: async (request) => ({ ...(await host.exec(request)), ...(request.argv[1] === "etcd" ? { stdout } : {}) }),
    };
  }

  testNeeding(KUBERNETES_BINARIES, "is allowed when it is the only one", async () => {
    expect(await checkOtherControllersAlive(cluster.host, "c1")).toEqual(ok(undefined));
  });

  testNeeding(
    KUBERNETES_BINARIES,
    "is allowed while all the others renew their Leases, whatever its own state",
    async () => {
      for (const name of ["c1", "c2", "c3"]) await renew(name);
      const host = hostWithThreeMembers(() => Promise.all([renew("c1"), renew("c2")]));
      expect(await checkOtherControllersAlive(host, "c3")).toEqual(ok(undefined));
      expect(await checkOtherControllersAlive(host, "C1")).toMatchObject({
        error: { code: "members-silent", message: "cannot safely take C1 down now: no heartbeat from c3 for 75 s" },
      });
    },
  );

  testNeeding(KUBERNETES_BINARIES, "is refused when another controller has just released its Lease", async () => {
    const host = hostWithThreeMembers(() => Promise.all([renew("c2"), renew("c3", "")]));
    expect(await checkOtherControllersAlive(host, "c1")).toMatchObject({ error: { code: "members-silent" } });
  });
});
