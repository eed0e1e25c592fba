/** Tests both sides of a worker's upgrade lock: the worker's timer and the controllers that respond. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { IndexedRelease } from "../../../lib/bundle/index-model.ts";
import { readUpgradeLease, acquireUpgradeLease } from "../../../k0s/cluster/lease.ts";
import { postUpgradeLockRequest } from "../../../k0s/cluster/requests.ts";
import { beginOperation } from "../../../state/runner.ts";
import { MachineDied } from "../../../test/support/fake-host.ts";
import { sampleListedRelease } from "../../../test/support/releases.ts";
import {
  autoUpgradeDocument,
  simulateFailedTrial,
  fakeControllers,
  type AutoUpgradeNode,
  createAutoUpgradeNode,
} from "../../../test/support/auto-upgrade-node.ts";
import { UPGRADE_LOCK_GRANT_TIMER_UNIT } from "./grant-watch.ts";
import { processWorkerUpgradeRequests } from "./grant.ts";
import { runAutoUpgrade } from "./run.ts";
import { UPGRADE_FINISH_UNIT, releaseUpgradeLockAfterTrial } from "./upgrade-lock.ts";

/** This timeout only catches hangs. Simulating a power loss at every call takes seconds. */
setDefaultTimeout(120_000);

const MINUTE_MS = 60_000;
const NEWER_K0S = sampleListedRelease("1.1.0", { k0sVersion: "v1.36.4+k0s.0" });
const NOTHING_HELD = { holder: undefined, cordoned: [], asking: [] };

/**
 * Creates two workers and three controllers without upgrade settings. The controllers poll once for each minute that a
 * worker waits.
 */
function cluster(release: IndexedRelease = sampleListedRelease("1.1.0")) {
  const shared = fakeControllers();
  const { kube } = shared;
  const controllers = ["n1", "n2", "n3"].map((name) => createAutoUpgradeNode("role: controller\n", [], shared, name));
  const [n1] = controllers as [AutoUpgradeNode];
  let nowMs = n1.host.clock.nowMs();
  const world = {
    kube,
    n1,
    /** The controllers that respond to requests. */
    controllers,
    /** The controllers that already run the new release. */
    upgraded: new Set<AutoUpgradeNode>(),
    onLook: (): unknown => undefined,
    async look(afterMs = 0): Promise<void> {
      nowMs += afterMs;
      n1.host.setNow(nowMs);
      for (const one of world.controllers) {
        one.host.setNow(nowMs);
        await processWorkerUpgradeRequests({
          ...one.automatic,
          ...(world.upgraded.has(one) && { running: release }),
        }).catch(recoverFromPowerLoss(one));
      }
      await world.onLook();
    },
    async held() {
      const lease = await readUpgradeLease(n1.host);
      const nodes = [...kube.nodes];
      return {
        holder: lease.ok ? lease.value?.holder : lease.error.message,
        cordoned: nodes.flatMap(([name, { unschedulable }]) => (unschedulable === true ? name : [])),
        asking: nodes.flatMap(([name, { labels = {} }]) => (Object.keys(labels).length > 0 ? name : [])),
      };
    },
  };
  const worker = (name: string): AutoUpgradeNode => {
    const node = createAutoUpgradeNode(autoUpgradeDocument("automatic: apply", "worker"), [release], shared, name);
    kube.nodes.set(name, { isReady: true, annotations: {} });
    kube.pods.push({ namespace: "shop", name: `web-${name}`, node: name, labels: { app: "web" } });
    let waitedMs = 0;
    const sleep = node.host.clock.sleep.bind(node.host.clock);
    node.host.clock.sleep = async (ms, signal) => {
      const unit = node.host.unitTable.get(UPGRADE_FINISH_UNIT);
      if (unit?.activeState === "active" && ms >= 2 * MINUTE_MS) {
        await releaseUpgradeLockAfterTrial(node.automatic);
        unit.activeState = "inactive";
      }
      await sleep(ms, signal);
      waitedMs += ms;
      if (waitedMs < MINUTE_MS) return;
      await world.look(waitedMs);
      waitedMs = 0;
    };
    return node;
  };
  return Object.assign(world, { w1: worker("w1"), w2: worker("w2") });
}

/** Boots the node again after a simulated power loss, leaving its running operation abandoned. */
const recoverFromPowerLoss = (node: AutoUpgradeNode) => (thrown: unknown) => {
  if (!(thrown instanceof MachineDied)) throw thrown;
  node.host.boot();
  const { operations } = node.state;
  const interruptedId = operations.running()?.id;
  operations.abandoned = () => operations.list().filter(({ id, phase }) => id === interruptedId && phase === "running");
};

async function endTrial(world: ReturnType<typeof cluster>, worker: AutoUpgradeNode): Promise<void> {
  if (worker.state.operations.running()?.kind === "upgrade") worker.slots.trial?.succeed();
  await releaseUpgradeLockAfterTrial(worker.automatic);
  await world.look();
}

describe("a worker", () => {
  test("is drained by a controller, which holds the Lease during its trial boot and then releases it and uncordons", async () => {
    const world = cluster();
    await runAutoUpgrade(world.w1.automatic);
    expect(world.w1.slots.target?.state).toBe("trial");
    expect(world.kube.pods.map(({ node }) => node)).toEqual(["elsewhere", "w2"]);
    expect(world.w1.host.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
    await world.look(20 * MINUTE_MS);
    expect(await world.held()).toEqual({ holder: "the timer of w1 (through n1)", cordoned: ["w1"], asking: ["w1"] });
    // Any controller can release the lock, not only the one that granted it.
    world.controllers = world.controllers.slice(1);
    await endTrial(world, world.w1);
    expect(await world.held()).toEqual(NOTHING_HELD);
  });

  test("waits for another worker's trial boot", async () => {
    const world = cluster();
    await runAutoUpgrade(world.w1.automatic);
    world.onLook = async () => {
      if (world.w2.report()?.postponed === undefined) return;
      expect((await world.held()).cordoned).toEqual(["w1"]);
      world.onLook = () => undefined;
      await endTrial(world, world.w1);
    };
    await runAutoUpgrade(world.w2.automatic);
    expect(world.w2.events("upgrade-postponed")).toEqual([
      expect.stringContaining("upgrade lock is held by the timer of w1 (through n1)"),
    ]);
    expect([world.w2.slots.target?.state, (await world.held()).cordoned]).toEqual(["trial", ["w2"]]);
  });

  test("is uncordoned and reports the reason when a PodDisruptionBudget blocks the drain", async () => {
    const world = cluster();
    world.kube.budgets = [{ namespace: "shop", name: "web", selector: { matchLabels: { app: "web" } }, allowed: 0 }];
    await runAutoUpgrade(world.w1.automatic);
    expect([world.w1.slots.trial, await world.held()]).toEqual([undefined, NOTHING_HELD]);
    expect(world.w1.report()?.postponed?.reason).toBe("drain");
    expect(world.w1.events("upgrade-postponed")).toEqual([expect.stringContaining("PodDisruptionBudget shop/web")]);
  });

  test("stays cordoned if someone else had cordoned it", async () => {
    const world = cluster();
    world.kube.nodes.set("w1", { isReady: true, unschedulable: true, annotations: {} });
    await runAutoUpgrade(world.w1.automatic);
    expect(world.w1.slots.target?.state).toBe("trial");
    await endTrial(world, world.w1);
    expect(await world.held()).toEqual({ ...NOTHING_HELD, cordoned: ["w1"] });
  });

  test.each<[string, (world: ReturnType<typeof cluster>) => unknown, string, string]>([
    ["no controller knows of turns", (world) => (world.controllers = []), "controllers", "no controller granted"],
    [
      "all are busy",
      (world) => world.controllers.map((one) => beginOperation(one, "apply", { kind: "local" })),
      "controllers",
      "busy",
    ],
    ["Kubernetes is down", ({ kube }) => (kube.failure = { exitCode: 1 }), "cluster", "is not responding"],
    [
      "it is not Ready",
      ({ kube }) => kube.nodes.set("w1", { isReady: false, annotations: {} }),
      "cluster",
      "not Ready",
    ],
    ["an operator upgrades", ({ n1 }) => acquireUpgradeLease(n1.host, "operator ann", 86_400), "lease", "operator ann"],
  ])("is not drained or upgraded when %s", async (_, arrange, reason, expectedMessage) => {
    const world = cluster();
    await arrange(world);
    await runAutoUpgrade(world.w1.automatic);
    expect([world.w1.slots.trial, world.kube.drains]).toEqual([undefined, 0]);
    expect(world.w1.report()?.postponed).toMatchObject({ reason, message: expect.stringContaining(expectedMessage) });
  });

  test("does not upgrade if someone else took the Lease during its drain", async () => {
    const world = cluster();
    const { cluster: shared } = world.n1;
    world.kube.onDrain = () =>
      Object.assign(shared.kube.lease ?? {}, { holderIdentity: "ann", leaseDurationSeconds: 86_400 });
    await runAutoUpgrade(world.w1.automatic);
    expect(world.w1.slots.trial).toBeUndefined();
    await world.look(86_400_000);
    expect(await world.held()).toEqual(NOTHING_HELD);
  });

  test("skips a release that failed on another worker, which does not block controllers", async () => {
    const world = cluster();
    await runAutoUpgrade(world.w1.automatic);
    simulateFailedTrial(world.w1);
    await endTrial(world, world.w1);
    await runAutoUpgrade(world.w2.automatic);
    expect([world.w2.slots.trial, await world.held()]).toEqual([undefined, NOTHING_HELD]);
    expect(world.w2.report()?.postponed).toMatchObject({
      reason: "failed-elsewhere",
      message: expect.stringContaining("on w1"),
    });
    const controller = createAutoUpgradeNode(autoUpgradeDocument("automatic: apply", "controller"));
    Object.assign(controller.cluster.kube, { lease: world.kube.lease, leaseNotes: world.kube.leaseNotes });
    await runAutoUpgrade(controller.automatic);
    expect(controller.slots.target?.state).toBe("trial");
  });
});

describe("a worker upgrades to a newer k0s", () => {
  test("when every controller runs it", async () => {
    const world = cluster(NEWER_K0S);
    world.upgraded = new Set(world.controllers);
    await runAutoUpgrade(world.w1.automatic);
    expect(world.w1.slots.target?.state).toBe("trial");
  });

  test.each([
    ["has the older one", 3, "but controller n3 runs v1.36.3+k0s.2"],
    ["does not answer", 2, "only some controllers (n1, n2)"],
  ])("but not when one controller %s", async (_, responding, expectedMessage) => {
    const world = cluster(NEWER_K0S);
    world.upgraded = new Set(world.controllers.slice(0, 2));
    world.controllers = world.controllers.slice(0, responding);
    await runAutoUpgrade(world.w1.automatic);
    expect([world.w1.slots.trial, world.kube.drains]).toEqual([undefined, 0]);
    expect(world.w1.report()?.postponed).toMatchObject({
      reason: "controllers",
      message: expect.stringContaining(expectedMessage),
    });
  });
});

describe("the limits of a worker's upgrade lock", () => {
  test("a worker that never returns is uncordoned and its lock is released within an hour", async () => {
    const world = cluster();
    await runAutoUpgrade(world.w1.automatic);
    await world.look(50 * MINUTE_MS);
    expect(await world.held()).toEqual(NOTHING_HELD);
  });

  test("a worker that asks again every minute leaves the Lease free for ten minutes of each hour", async () => {
    const world = cluster();
    let free = 0;
    for (let minute = 0; minute < 180; minute += 1) {
      await postUpgradeLockRequest(world.w1.host, "w1", { id: String(minute), version: "1.1.0" });
      await world.look(MINUTE_MS);
      const { holder, cordoned } = await world.held();
      if (holder === undefined) free += 1;
      expect(cordoned.filter((name) => name !== "w1")).toEqual([]);
    }
    expect(free).toBeGreaterThanOrEqual(30);
    expect(world.kube.drains).toBeGreaterThan(0);
  });

  test.each(["", "{", '{"id":1}', '{"id":"1","version":"latest"}'])(
    "the invalid request %j is ignored",
    async (text) => {
      const world = cluster();
      const [labels, annotations] = [{ "corium/upgrade-turn": "asked" }, { "corium/upgrade-request": text }];
      world.kube.nodes.set("w1", { isReady: true, labels, annotations });
      await world.look();
      expect([world.kube.lease, await world.held()]).toEqual([undefined, NOTHING_HELD]);
    },
  );
});

describe("no cordon or Lease is left after a power loss at any call", () => {
  async function forEveryPowerLoss(
    nodeName: "w1" | "n1",
    check: (world: ReturnType<typeof cluster>, where: string) => Promise<void>,
    isGone = false,
  ): Promise<void> {
    const run = async (world: ReturnType<typeof cluster>): Promise<void> => {
      const night = async (): Promise<void> => {
        await runAutoUpgrade(world.w1.automatic);
        await endTrial(world, world.w1);
      };
      await night().catch(recoverFromPowerLoss(world.w1));
      await endTrial(world, world.w1);
    };
    const reference = cluster();
    await run(reference);
    for (const when of ["before", "after"] as const) {
      for (let count = 1; count < reference[nodeName].host.calls.length - 1; count += 1) {
        if (reference[nodeName].host.calls[count - 1]?.startsWith("files.readText") === true) continue;
        const world = cluster();
        const { host } = world[nodeName];
        host.dieAt(count, when);
        const boot = host.boot.bind(host);
        host.boot = () => {
          boot();
          if (isGone) world.controllers = world.controllers.slice(1);
        };
        await run(world);
        await check(world, `${when} call ${count}`);
      }
    }
  }
  const isClean = async (world: ReturnType<typeof cluster>, where: string): Promise<void> =>
    expect([where, await world.held()]).toEqual([where, NOTHING_HELD]);

  test("on the worker", () => forEveryPowerLoss("w1", isClean));

  test("on the controller, and the worker still gets its trial boot", () =>
    forEveryPowerLoss("n1", async (world, where) => {
      await isClean(world, where);
      expect([where, world.w1.slots.target?.state, world.n1.state.operations.running()]).toEqual([
        where,
        "trial",
        undefined,
      ]);
    }));

  test("on a controller that never returns", () => forEveryPowerLoss("n1", isClean, true));
});

test("a single node stops the grant timer instead of running it every two minutes", async () => {
  const { automatic, host } = createAutoUpgradeNode("role: single\n", []);
  await processWorkerUpgradeRequests(automatic);
  expect(host.calls).toContain(`systemd.stop ${UPGRADE_LOCK_GRANT_TIMER_UNIT}`);
});
