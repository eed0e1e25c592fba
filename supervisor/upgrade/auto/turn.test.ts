import { describe, expect, test } from "bun:test";
import { takeLease } from "../../../k0s/cluster/lease.ts";
import { closeCutOff } from "../../../state/runner.ts";
import { MachineDied } from "../../../test/support/fake-host.ts";
import { listed } from "../../../test/support/releases.ts";
import {
  documentWith,
  failTrial,
  fakeControllers,
  type TimerNode,
  timerNode,
  whenWaiting,
} from "../../../test/support/timer-node.ts";
import { runTimer } from "./run.ts";
import { FINISH_UNIT, finishTurn, turnFile } from "./turn.ts";

const OURS = "the timer of n1";

function controller(): TimerNode {
  const node = timerNode(documentWith("automatic: apply", "controller+worker"));
  node.cluster.kube.pods = [{ namespace: "shop", name: "web", node: "n1", labels: { app: "web" } }];
  return node;
}

const heldOf = ({ cluster, host, automatic }: TimerNode) => ({
  holder: cluster.lease?.["holderIdentity"] || undefined,
  isCordoned: cluster.kube.nodes.get("n1")?.unschedulable === true,
  hasFile: host.text(turnFile(automatic)) !== undefined,
});
const NOTHING = { holder: undefined, isCordoned: false, hasFile: false };

/** The timer's run, with systemd carrying out the finishing unit between two attempts and afterwards. */
async function runWithUnit(node: TimerNode, meanwhile: (waits: number) => void = () => undefined): Promise<void> {
  const finish = async (): Promise<void> => {
    const unit = node.host.unitTable.get(FINISH_UNIT);
    if (unit?.activeState !== "active" || node.slots.trial !== undefined) return;
    await finishTurn(node.automatic);
    unit.activeState = "inactive";
  };
  whenWaiting(node, async (waits) => {
    await finish();
    meanwhile(waits);
  });
  await runTimer(node.automatic);
  await finish();
}

describe("a controller", () => {
  test("holds the Lease and is drained through its trial, and gives both back after it", async () => {
    const node = controller();
    await runTimer(node.automatic);
    expect(node.slots.target?.state).toBe("trial");
    expect(node.cluster.kube.pods.filter((pod) => pod.node === "n1")).toEqual([]);
    node.host.boot();
    const finishing = finishTurn(node.automatic);
    for (let look = 0; look < 10; look += 1) await node.host.clock.sleep(0);
    expect(heldOf(node)).toEqual({ holder: OURS, isCordoned: true, hasFile: true });
    node.slots.trial?.succeed();
    await finishing;
    expect(heldOf(node)).toEqual(NOTHING);
  });

  test("waits while somebody else holds the Lease", async () => {
    const node = controller();
    await takeLease(node.host, "operator ann", 1800);
    const startedMs = node.host.clock.nowMs();
    await runWithUnit(node, () => expect(heldOf(node)).toEqual({ ...NOTHING, holder: "operator ann" }));
    expect(node.events("upgrade-postponed")).toEqual([expect.stringContaining("operator ann upgrades this cluster")]);
    expect(node.slots.target?.state).toBe("trial");
    expect(node.state.operations.running()?.createdAtMs).toBeGreaterThanOrEqual(startedMs + 1_800_000);
  });

  test("stays while another one is down, without holding up the rest", async () => {
    const node = controller();
    node.cluster.alive = ["n2"];
    await runWithUnit(node, () => expect(heldOf(node)).toEqual(NOTHING));
    expect([node.slots.trial, node.cluster.kube.drains, heldOf(node)]).toEqual([undefined, 0, NOTHING]);
    expect(node.report()?.postponed?.reason).toBe("cluster");
    expect(node.events("upgrade-postponed")).toEqual([expect.stringContaining("no sign of life from n3")]);
  });

  test("stays when another one dies during the drain", async () => {
    const node = controller();
    node.cluster.kube.onDrain = () => (node.cluster.alive = ["n3"]);
    await runWithUnit(node);
    expect([node.slots.trial, heldOf(node)]).toEqual([undefined, NOTHING]);
  });

  test("does not start what somebody has staged after the choice", async () => {
    const node = controller();
    node.cluster.kube.onDrain = () => (node.slots.target = { ...listed("1.0.5"), state: "staged" });
    await runWithUnit(node);
    expect([node.slots.trial, heldOf(node)]).toEqual([undefined, NOTHING]);
  });

  test("whose timer is stopped during the drain does not restart", async () => {
    const node = controller();
    const stopping = new AbortController();
    node.cluster.kube.onDrain = () => stopping.abort();
    await runTimer({ ...node.automatic, signal: stopping.signal });
    await finishTurn(node.automatic);
    expect([node.slots.trial, heldOf(node)]).toEqual([undefined, NOTHING]);
  });

  test("is uncordoned when a budget refuses, and goes once that allows it", async () => {
    const node = controller();
    const budget = { namespace: "shop", name: "web", selector: { matchLabels: { app: "web" } }, allowed: 0 };
    node.cluster.kube.budgets = [budget];
    await runWithUnit(node, () => {
      expect(heldOf(node)).toEqual(NOTHING);
      budget.allowed = 1;
    });
    expect(node.events("upgrade-postponed")).toEqual([expect.stringContaining("budget shop/web")]);
    expect(node.slots.target?.state).toBe("trial");
  });

  test("is not drained for a trial that would be refused", async () => {
    const node = controller();
    node.slots.refusal = "a disk is being replaced";
    await runWithUnit(node);
    expect([node.cluster.kube.drains, node.cluster.lease]).toEqual([0, undefined]);
  });

  test("is not drained where no other node could take its pods", async () => {
    const node = controller();
    for (const name of ["n2", "n3"]) node.cluster.kube.nodes.delete(name);
    await runTimer(node.automatic);
    expect([node.slots.target?.state, node.cluster.kube.drains]).toEqual(["trial", 0]);
  });

  test.each([
    ["operator ann", true],
    ["operator ann, for an upgrade", false],
  ])("that was cordoned by '%s' stays so: %p", async (by, isCordoned) => {
    const node = controller();
    const annotations = { "corium/cordoned-by": by };
    node.cluster.kube.nodes.set("n1", { isReady: true, unschedulable: true, annotations });
    await runTimer(node.automatic);
    node.slots.trial?.succeed();
    await finishTurn(node.automatic);
    expect(heldOf(node)).toEqual({ ...NOTHING, isCordoned });
  });

  test("does not try what has failed on another one, but the release after it", async () => {
    const shared = fakeControllers();
    shared.cluster.alive = ["n1", "n2", "n3"];
    const document = documentWith("automatic: apply", "controller+worker");
    const [first, second] = [timerNode(document, undefined, shared, "n2"), timerNode(document, undefined, shared)];
    await runTimer(first.automatic);
    failTrial(first);
    await finishTurn(first.automatic);
    await runWithUnit(second);
    expect([second.slots.trial, heldOf(second)]).toEqual([undefined, NOTHING]);
    expect(second.report()?.postponed).toMatchObject({
      reason: "failed-elsewhere",
      message: "release 1.1.0 has failed its trial on n2; cctl upgrade starts it all the same",
    });
    second.publish([listed("1.1.1")]);
    await runWithUnit(second);
    expect(second.slots.target).toMatchObject({ version: "1.1.1", state: "trial" });
  });

  test("whose Kubernetes is slow to answer after the trial says so once, and goes on trying", async () => {
    const node = controller();
    await runTimer(node.automatic);
    node.slots.trial?.succeed();
    node.cluster.kube.failure = { exitCode: 1, stderr: "connection refused" };
    const finishing = finishTurn(node.automatic);
    for (let look = 0; look < 200; look += 1) await node.host.clock.sleep(0);
    delete node.cluster.kube.failure;
    await finishing;
    expect([node.events("upgrade-turn-held").length, heldOf(node)]).toEqual([1, NOTHING]);
  });
});

test("after a power cut at any call, neither cordon nor Lease is left behind", async () => {
  const whole = controller();
  await runTimer(whole.automatic);
  let leftSomething = 0;
  for (const when of ["before", "after"] as const) {
    for (let count = 1; count <= whole.host.calls.length; count += 1) {
      const node = controller();
      node.host.dieAt(count, when);
      expect(await runTimer(node.automatic).catch((thrown: unknown) => thrown)).toBeInstanceOf(MachineDied);
      node.host.boot();
      node.slots.trial?.succeed();
      const abandoned = () => node.state.operations.list().filter(({ phase }) => phase === "running");
      closeCutOff({ ...node.state, operations: { ...node.state.operations, abandoned } }, 1, { isResetting: false });
      if (heldOf(node).isCordoned) leftSomething += 1;
      await finishTurn(node.automatic);
      expect([count, when, heldOf(node)]).toEqual([count, when, NOTHING]);
    }
  }
  expect(leftSomething).toBeGreaterThan(0);
});
