import { describe, expect, test } from "bun:test";
import { acquireUpgradeLease } from "../../../k0s/cluster/lease.ts";
import { finishInterruptedOperations } from "../../../state/runner.ts";
import { MachineDied } from "../../../test/support/fake-host.ts";
import { sampleListedRelease } from "../../../test/support/releases.ts";
import {
  autoUpgradeDocument,
  simulateFailedTrial,
  fakeControllers,
  type AutoUpgradeNode,
  createAutoUpgradeNode,
  onUpgradeRetryWait,
} from "../../../test/support/auto-upgrade-node.ts";
import { runAutoUpgrade } from "./run.ts";
import { UPGRADE_FINISH_UNIT, releaseUpgradeLockAfterTrial, upgradeLockFilePath } from "./upgrade-lock.ts";

const OWN_HOLDER = "the timer of n1";

function controller(): AutoUpgradeNode {
  const node = createAutoUpgradeNode(autoUpgradeDocument("automatic: apply", "controller+worker"));
  node.cluster.kube.pods = [{ namespace: "shop", name: "web", node: "n1", labels: { app: "web" } }];
  return node;
}

const readHeldResources = ({ cluster, host, automatic }: AutoUpgradeNode) => ({
  holder: cluster.kube.lease?.["holderIdentity"] || undefined,
  isCordoned: cluster.kube.nodes.get("n1")?.unschedulable === true,
  hasFile: host.text(upgradeLockFilePath(automatic)) !== undefined,
});
const NOTHING_HELD = { holder: undefined, isCordoned: false, hasFile: false };

/** Runs the timer and simulates systemd running the finish unit between attempts and at the end. */
async function runWithUnit(node: AutoUpgradeNode, meanwhile: (waits: number) => void = () => undefined): Promise<void> {
  const finish = async (): Promise<void> => {
    const unit = node.host.unitTable.get(UPGRADE_FINISH_UNIT);
    if (unit?.activeState !== "active" || node.slots.trial !== undefined) return;
    await releaseUpgradeLockAfterTrial(node.automatic);
    unit.activeState = "inactive";
  };
  onUpgradeRetryWait(node, async (waits) => {
    await finish();
    meanwhile(waits);
  });
  await runAutoUpgrade(node.automatic);
  await finish();
}

describe("a controller", () => {
  test("holds the Lease and stays drained during its trial boot, then releases both", async () => {
    const node = controller();
    await runAutoUpgrade(node.automatic);
    expect(node.slots.target?.state).toBe("trial");
    expect(node.cluster.kube.pods.filter((pod) => pod.node === "n1")).toEqual([]);
    node.host.boot();
    const finishing = releaseUpgradeLockAfterTrial(node.automatic);
    for (let poll = 0; poll < 10; poll += 1) await node.host.clock.sleep(0);
    expect(readHeldResources(node)).toEqual({ holder: OWN_HOLDER, isCordoned: true, hasFile: true });
    node.slots.trial?.succeed();
    await finishing;
    expect(readHeldResources(node)).toEqual(NOTHING_HELD);
  });

  test("waits while someone else holds the Lease", async () => {
    const node = controller();
    await acquireUpgradeLease(node.host, "operator ann", 1800);
    const startedMs = node.host.clock.nowMs();
    await runWithUnit(node, () => expect(readHeldResources(node)).toEqual({ ...NOTHING_HELD, holder: "operator ann" }));
    expect(node.events("upgrade-postponed")).toEqual([
      expect.stringContaining("operator ann is upgrading this cluster"),
    ]);
    expect(node.slots.target?.state).toBe("trial");
    expect(node.state.operations.running()?.createdAtMs).toBeGreaterThanOrEqual(startedMs + 1_800_000);
  });

  test("does not upgrade or keep the Lease while another controller is down", async () => {
    const node = controller();
    node.cluster.controlPlane.withoutLease = ["n1", "n3"];
    await runWithUnit(node, () => expect(readHeldResources(node)).toEqual(NOTHING_HELD));
    expect([node.slots.trial, node.cluster.kube.drains, readHeldResources(node)]).toEqual([undefined, 0, NOTHING_HELD]);
    expect(node.report()?.postponed?.reason).toBe("cluster");
    expect(node.events("upgrade-postponed")).toEqual([expect.stringContaining("no heartbeat from n3")]);
  });

  test("does not upgrade if another controller dies during the drain", async () => {
    const node = controller();
    node.cluster.kube.onDrain = () => (node.cluster.controlPlane.withoutLease = ["n1", "n2"]);
    await runWithUnit(node);
    expect([node.slots.trial, readHeldResources(node)]).toEqual([undefined, NOTHING_HELD]);
  });

  test("does not start a release that someone staged after it chose one", async () => {
    const node = controller();
    node.cluster.kube.onDrain = () => (node.slots.target = { ...sampleListedRelease("1.0.5"), state: "staged" });
    await runWithUnit(node);
    expect([node.slots.trial, readHeldResources(node)]).toEqual([undefined, NOTHING_HELD]);
  });

  test("does not reboot if its timer is stopped during the drain", async () => {
    const node = controller();
    const stopping = new AbortController();
    node.cluster.kube.onDrain = () => stopping.abort();
    await runAutoUpgrade({ ...node.automatic, signal: stopping.signal });
    await releaseUpgradeLockAfterTrial(node.automatic);
    expect([node.slots.trial, readHeldResources(node)]).toEqual([undefined, NOTHING_HELD]);
  });

  test("is uncordoned when a PodDisruptionBudget blocks the drain, and upgrades once it allows it", async () => {
    const node = controller();
    const budget = { namespace: "shop", name: "web", selector: { matchLabels: { app: "web" } }, allowed: 0 };
    node.cluster.kube.budgets = [budget];
    await runWithUnit(node, () => {
      expect(readHeldResources(node)).toEqual(NOTHING_HELD);
      budget.allowed = 1;
    });
    expect(node.events("upgrade-postponed")).toEqual([expect.stringContaining("PodDisruptionBudget shop/web")]);
    expect(node.slots.target?.state).toBe("trial");
  });

  test("is not drained for a trial boot that would be refused", async () => {
    const node = controller();
    node.slots.refusal = "a disk is being replaced";
    await runWithUnit(node);
    expect([node.cluster.kube.drains, node.cluster.kube.lease]).toEqual([0, undefined]);
  });

  test("is not drained if no other node could take its pods", async () => {
    const node = controller();
    for (const name of ["n2", "n3"]) node.cluster.kube.nodes.delete(name);
    await runAutoUpgrade(node.automatic);
    expect([node.slots.target?.state, node.cluster.kube.drains]).toEqual(["trial", 0]);
  });

  test.each([
    ["operator ann", true],
    ["operator ann, for an upgrade", false],
  ])("that was cordoned by '%s' stays cordoned: %p", async (by, isCordoned) => {
    const node = controller();
    const annotations = { "corium/cordoned-by": by };
    node.cluster.kube.nodes.set("n1", { isReady: true, unschedulable: true, annotations });
    await runAutoUpgrade(node.automatic);
    node.slots.trial?.succeed();
    await releaseUpgradeLockAfterTrial(node.automatic);
    expect(readHeldResources(node)).toEqual({ ...NOTHING_HELD, isCordoned });
  });

  test("skips a release that failed on another controller but takes the next release", async () => {
    const shared = fakeControllers();
    shared.controlPlane.withoutLease = [];
    const document = autoUpgradeDocument("automatic: apply", "controller+worker");
    const [first, second] = [
      createAutoUpgradeNode(document, undefined, shared, "n2"),
      createAutoUpgradeNode(document, undefined, shared),
    ];
    await runAutoUpgrade(first.automatic);
    simulateFailedTrial(first);
    await releaseUpgradeLockAfterTrial(first.automatic);
    await runWithUnit(second);
    expect([second.slots.trial, readHeldResources(second)]).toEqual([undefined, NOTHING_HELD]);
    expect(second.report()?.postponed).toMatchObject({
      reason: "failed-elsewhere",
      message: "release 1.1.0 failed its trial boot on n2; to install it anyway, run cctl upgrade",
    });
    second.publish([sampleListedRelease("1.1.1")]);
    await runWithUnit(second);
    expect(second.slots.target).toMatchObject({ version: "1.1.1", state: "trial" });
  });

  test("warns once and keeps retrying if Kubernetes is slow to respond after the trial boot", async () => {
    const node = controller();
    await runAutoUpgrade(node.automatic);
    node.slots.trial?.succeed();
    node.cluster.kube.failure = { exitCode: 1, stderr: "connection refused" };
    const finishing = releaseUpgradeLockAfterTrial(node.automatic);
    for (let poll = 0; poll < 200; poll += 1) await node.host.clock.sleep(0);
    delete node.cluster.kube.failure;
    await finishing;
    expect([node.events("upgrade-turn-held").length, readHeldResources(node)]).toEqual([1, NOTHING_HELD]);
  });
});

test("no cordon or Lease is left after a power loss at any call", async () => {
  const reference = controller();
  await runAutoUpgrade(reference.automatic);
  let cordonedAfterPowerLoss = 0;
  for (const when of ["before", "after"] as const) {
    for (let count = 1; count <= reference.host.calls.length; count += 1) {
      const node = controller();
      node.host.dieAt(count, when);
      expect(await runAutoUpgrade(node.automatic).catch((thrown: unknown) => thrown)).toBeInstanceOf(MachineDied);
      node.host.boot();
      node.slots.trial?.succeed();
      const abandoned = () => node.state.operations.list().filter(({ phase }) => phase === "running");
      finishInterruptedOperations({ ...node.state, operations: { ...node.state.operations, abandoned } }, 1, {
        isResetting: false,
      });
      if (readHeldResources(node).isCordoned) cordonedAfterPowerLoss += 1;
      await releaseUpgradeLockAfterTrial(node.automatic);
      expect([count, when, readHeldResources(node)]).toEqual([count, when, NOTHING_HELD]);
    }
  }
  expect(cordonedAfterPowerLoss).toBeGreaterThan(0);
});
