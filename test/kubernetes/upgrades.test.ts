// budget: 120 s
/** The Lease of upgrades and the signs of life of controllers, against a real API server. */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { readLease, releaseLease, takeLease } from "../../k0s/cluster/lease.ts";
import { maySpareController } from "../../k0s/cluster/spare.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { isMet, testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { KUBERNETES, type Kubernetes, startKubernetes } from "./cluster.ts";

let cluster: Kubernetes;

beforeAll(async () => {
  if (!KUBERNETES.every(isMet)) return;
  cluster = await startKubernetes();
  const hasNamespaces = async () =>
    (await cluster.kubectl("get", "ns", "kube-system", "kube-node-lease")).exitCode === 0;
  await until("the namespaces of leases", hasNamespaces);
}, 120_000);
afterAll(() => cluster?.stop());

const forget = () => cluster.kubectl("delete", "lease", "-n", "kube-system", "corium-upgrade", "--ignore-not-found");

describe("the Lease of upgrades", () => {
  testNeeding(KUBERNETES, "is one holder's until that one gives it back", async () => {
    const { host } = cluster;
    expect(await releaseLease(host, "ann")).toEqual(ok(undefined));
    expect(await readLease(host)).toEqual(ok(undefined));
    const taken = await takeLease(host, "ann", 600);
    expect(taken).toMatchObject({ value: { holder: "ann" } });
    expect(await readLease(host)).toEqual(taken);
    const refused = await takeLease(host, "bob", 600);
    expect(refused).toMatchObject({ error: { code: "lease-held", message: expect.stringMatching(/^ann upgrades/) } });
    await releaseLease(host, "bob");
    expect(await readLease(host)).toEqual(taken);
    await releaseLease(host, "ann");
    expect(await takeLease(host, "bob", 600)).toMatchObject({ value: { holder: "bob" } });
  });

  testNeeding(KUBERNETES, "runs out unless it is renewed", async () => {
    await forget();
    const at = (minutes: number): Host => ({
      ...cluster.host,
      clock: { ...cluster.host.clock, nowMs: () => Date.UTC(2026, 0, 1, 0, minutes) },
    });
    await takeLease(at(0), "ann", 600);
    expect(await takeLease(at(9), "ann", 600)).toEqual(ok({ holder: "ann", untilMs: at(19).clock.nowMs() }));
    expect(await takeLease(at(18), "bob", 600)).toMatchObject({ error: { code: "lease-held" } });
    expect(await takeLease(at(19), "bob", 600)).toMatchObject({ value: { holder: "bob" } });
  });

  testNeeding(KUBERNETES, "is not taken by one who saw it free a moment before another took it", async () => {
    const overtaken: Host = {
      ...cluster.host,
      exec: async (request) => {
        if (!request.argv.includes("get")) await takeLease(cluster.host, "ann", 600);
        return cluster.host.exec(request);
      },
    };
    await forget();
    // First there is no object, then one without a holder.
    for (let round = 0; round < 2; round += 1) {
      expect(await takeLease(overtaken, "bob", 600)).toMatchObject({ error: { code: "lease-held" } });
      expect(await readLease(cluster.host)).toMatchObject({ value: { holder: "ann" } });
      await releaseLease(cluster.host, "ann");
    }
  });

  testNeeding(KUBERNETES, "does not count as free for one who may not read it", async () => {
    const stranger = cluster.hostWith(await cluster.kubeconfig({ commonName: "nobody", organization: "none" }));
    expect(await readLease(stranger)).toMatchObject({ error: { code: "kubernetes" } });
  });
});

describe("a controller may be spared", () => {
  let renewals = 0;
  const renew = (name: string, holderIdentity = `run-of-${name}`): Promise<void> =>
    cluster.apply({
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata: { name: `k0s-ctrl-${name}`, namespace: "kube-node-lease" },
      spec: { holderIdentity, leaseTransitions: (renewals += 1) },
    });

  /** The test's etcd has one member; here it is said to have three, whose k0s do `meanwhile` between two looks. */
  function ofThree(meanwhile: () => Promise<unknown>): Host {
    const { host } = cluster;
    let nowMs = 0;
    const stdout = JSON.stringify({ members: { C1: "https://c1:2380", c2: "https://c2:2380", c3: "https://c3:2380" } });
    const sleep = async (): Promise<void> => {
      nowMs += 30_000;
      await meanwhile();
    };
    return {
      ...host,
      clock: { ...host.clock, monotonicMs: () => nowMs, sleep },
      exec: async (request) => ({ ...(await host.exec(request)), ...(request.argv[1] === "etcd" ? { stdout } : {}) }),
    };
  }

  testNeeding(KUBERNETES, "when it is the only one", async () => {
    expect(await maySpareController(cluster.host, "c1")).toEqual(ok(undefined));
  });

  testNeeding(KUBERNETES, "while all the others renew their leases, however it is itself", async () => {
    for (const name of ["c1", "c2", "c3"]) await renew(name);
    const host = ofThree(() => Promise.all([renew("c1"), renew("c2")]));
    expect(await maySpareController(host, "c3")).toEqual(ok(undefined));
    expect(await maySpareController(host, "C1")).toMatchObject({
      error: { code: "members-silent", message: "the cluster can't spare C1 now: no sign of life from c3 for 45 s" },
    });
  });

  testNeeding(KUBERNETES, "not when another one has just given its lease back", async () => {
    const host = ofThree(() => Promise.all([renew("c2"), renew("c3", "")]));
    expect(await maySpareController(host, "c1")).toMatchObject({ error: { code: "members-silent" } });
  });
});
