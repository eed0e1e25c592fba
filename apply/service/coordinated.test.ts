/**
 * Tests applies on a cluster with several controllers: which changes need coordination, and how an apply waits for the
 * others.
 */
import { afterEach, describe, expect, test } from "bun:test";
import { MachineDied } from "../../test/support/fake-host.ts";
import { type FakeK0s, fakeK0s } from "../../test/support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { recoverInterruptedApplies } from "../recover.ts";
import { confirmOrCancelApply } from "../waiting.ts";
import { handleApplyRequest } from "./serve.ts";
import type { ApplyOutcome } from "./model.ts";

const BEFORE = "role: controller\nnode: {name: n1}\ncluster: {name: shop, endpoint: api.example.com}\n";
const ADDON = `${BEFORE}addons:\n  - {name: ingress, chart: "oci://r.example.com/ingress"}\n`;
const TIMER = `${BEFORE}upgrades: {automatic: download, source: {url: https://localhost/corium}}\n`;
const requester = { kind: "local" } as const;
const decidedBy = { connection: 1, isFromNewCa: false } as const;
afterEach(cleanUpApplyTestNodes);

function createThreeControllerCluster(k0s: FakeK0s = fakeK0s({ slowness: 0 })): { one: ApplyTestNode; k0s: FakeK0s } {
  k0s.controlPlane = { members: ["n1", "n2", "n3"], leader: "n3" };
  const one = createApplyTestNode(BEFORE, k0s);
  Object.assign(one.dependencies, { holdFor: () => new Promise(() => undefined) });
  return { one, k0s };
}

const post = (
  one: ApplyTestNode,
  document: string,
  more: { isDryRun?: boolean; isCoordinated?: boolean } = {},
): Promise<ApplyOutcome> =>
  handleApplyRequest(one.dependencies, {
    text: document,
    requester,
    acknowledgesPatch: false,
    isDryRun: false,
    ...more,
  });

const restarts = (one: ApplyTestNode): number =>
  one.fake.calls.filter((call) => call.startsWith("systemd.restart")).length;
const operationOf = (outcome: ApplyOutcome): string =>
  (outcome.kind === "answer" ? outcome.answer.operation : undefined) ?? "";
const hasNewAddon = (one: ApplyTestNode): boolean => one.fake.text("/etc/k0s/k0s.yaml")?.includes("ingress") === true;

describe("a change to add-ons on only one controller", () => {
  test.each([true, false])(
    "is refused with 409 and the right command, and writes nothing (dry run %p)",
    async (isDryRun) => {
      const { one } = createThreeControllerCluster();
      const outcome = await post(one, ADDON, { isDryRun });
      expect(outcome).toMatchObject({ status: 409, body: { reason: "coordinated" } });
      const error = outcome.kind === "refused" ? outcome.body.error : "";
      expect(error).toContain("n1, n2, n3");
      expect(error).toContain("cctl apply N1 N2 N3 --file FILE");
      expect([hasNewAddon(one), restarts(one), one.state().operations.list()]).toEqual([false, 0, []]);
    },
  );

  test("is also refused when k0s is down and cannot list the controllers", async () => {
    const { one } = createThreeControllerCluster();
    const unit = one.fake.unitTable.get("k0scontroller.service");
    if (unit !== undefined) unit.activeState = "failed";
    expect(await post(one, ADDON)).toMatchObject({ status: 409, body: { reason: "coordinated" } });
  });

  test("succeeds if it is the only controller", async () => {
    const { one, k0s } = createThreeControllerCluster();
    k0s.controlPlane = { members: ["n1"], leader: "n1" };
    expect(await post(one, ADDON)).toMatchObject({ answer: { status: "reconciled" } });
  });

  test("a node-local change succeeds without listing the controllers", async () => {
    const { one } = createThreeControllerCluster();
    expect(await post(one, TIMER)).toMatchObject({ answer: { status: "reconciled" } });
    expect(one.fake.calls.some((call) => call.includes("member-list"))).toBe(false);
  });
});

describe("a coordinated apply", () => {
  test("as a dry run lists the controllers and the leader, and changes nothing", async () => {
    const { one } = createThreeControllerCluster();
    const planned = await post(one, ADDON, { isCoordinated: true, isDryRun: true });
    expect(planned).toMatchObject({
      answer: { status: "planned", controlPlane: { members: ["n1", "n2", "n3"], leader: "n3" } },
    });
    expect([hasNewAddon(one), one.state().operations.list()]).toEqual([false, []]);
  });

  test("writes the files and waits, then restarts and records when confirmed", async () => {
    const { one } = createThreeControllerCluster();
    const written = await post(one, ADDON, { isCoordinated: true });
    expect(written).toMatchObject({ answer: { status: "written" } });
    const id = operationOf(written);
    expect(one.state().operations.get(id)?.phase).toBe("awaiting-confirmation");
    expect(one.state().operations.get(id)?.message).toContain("waiting until every controller has the change");
    expect([hasNewAddon(one), restarts(one)]).toEqual([true, 0]);
    expect(one.state().baseline.get()?.document.text).toBe(BEFORE);
    // Another apply is refused in the meantime.
    expect(await post(one, TIMER)).toMatchObject({ status: 409, body: { reason: "busy", operation: id } });

    const done = await confirmOrCancelApply(one.dependencies, id, { word: "confirm", decidedBy });
    expect(done).toMatchObject({ answer: { status: "reconciled", controlPlane: { leader: "n3" } } });
    expect(restarts(one)).toBe(1);
    expect(one.state().baseline.get()?.document.text).toBe(ADDON);
    expect(one.state().operations.get(id)?.phase).toBe("succeeded");
    expect(await confirmOrCancelApply(one.dependencies, id, { word: "confirm", decidedBy })).toMatchObject({
      status: 409,
      body: { reason: "not-waiting" },
    });
  });

  test.each([
    ["n1", ["apply:record", "apply:manifests"]],
    ["n3", ["apply:hold", "apply:record"]],
  ])("waits for manifests only on the leader (leader: %s)", async (leader, last) => {
    const { one, k0s } = createThreeControllerCluster();
    k0s.controlPlane = { members: ["n1", "n2", "n3"], leader };
    const content = "{apiVersion: v1, kind: Namespace, metadata: {name: a}}";
    const document = `${BEFORE}manifests: [{name: site, files: [{name: a.yaml, content: "${content}"}]}]\n`;
    const id = operationOf(await post(one, document, { isCoordinated: true }));
    expect(await confirmOrCancelApply(one.dependencies, id, { word: "confirm", decidedBy })).toMatchObject({
      answer: { status: "reconciled" },
    });
    const { steps = [] } = one.state().operations.get(id) ?? {};
    expect(steps.slice(-2)).toMatchObject(last.map((step) => ({ id: step, state: "done" })));
  });

  test("restores the files without restarting k0s when cancelled", async () => {
    const { one } = createThreeControllerCluster();
    const before = one.fake.text("/etc/k0s/k0s.yaml");
    const id = operationOf(await post(one, ADDON, { isCoordinated: true }));
    expect(await confirmOrCancelApply(one.dependencies, id, { word: "take-back", decidedBy })).toMatchObject({
      body: { reason: "taken-back" },
    });
    expect(one.fake.text("/etc/k0s/k0s.yaml")).toBe(before ?? "");
    expect([restarts(one), one.state().operations.get(id)?.phase]).toEqual([0, "cancelled"]);
  });

  test("restarts k0s with the old files when cancelled after k0s restarted by itself", async () => {
    const { one } = createThreeControllerCluster();
    const id = operationOf(await post(one, ADDON, { isCoordinated: true }));
    const unit = one.fake.unitTable.get("k0scontroller.service");
    if (unit !== undefined) unit.mainPid = 77;
    await confirmOrCancelApply(one.dependencies, id, { word: "take-back", decidedBy });
    expect([hasNewAddon(one), restarts(one)]).toEqual([false, 1]);
  });

  test("rolls back by itself after an hour without a decision", async () => {
    const { one } = createThreeControllerCluster();
    const late = Promise.withResolvers<void>();
    Object.assign(one.dependencies, { holdFor: () => late.promise });
    const id = operationOf(await post(one, ADDON, { isCoordinated: true }));
    late.resolve();
    while (one.state().operations.running() !== undefined) await Bun.sleep(1);
    expect(one.state().operations.get(id)).toMatchObject({ phase: "rolled-back" });
    expect([hasNewAddon(one), restarts(one)]).toEqual([false, 0]);
  });

  test("rolls back and reports it if k0s does not come back", async () => {
    const { one } = createThreeControllerCluster(fakeK0s({ slowness: 0, poison: "ingress" }));
    const id = operationOf(await post(one, ADDON, { isCoordinated: true }));
    expect(await confirmOrCancelApply(one.dependencies, id, { word: "confirm", decidedBy })).toMatchObject({
      status: 409,
      body: { reason: "rolled-back" },
    });
    expect(hasNewAddon(one)).toBe(false);
  });

  test("waits and then rolls back if etcd loses a member during the restart", async () => {
    const { one, k0s } = createThreeControllerCluster();
    const id = operationOf(await post(one, ADDON, { isCoordinated: true }));
    k0s.controlPlane = { members: ["n2", "n3"] };
    const done = await confirmOrCancelApply(one.dependencies, id, { word: "confirm", decidedBy });
    expect(done).toMatchObject({ status: 409, body: { error: expect.stringContaining("missing: n1") } });
    expect(hasNewAddon(one)).toBe(false);
  });

  test("leaves the old or the new state after a power loss at any host call", async () => {
    for (let at = 1, hasCompleted = false; !hasCompleted; at += 1) {
      const { one } = createThreeControllerCluster();
      one.fake.dieAt(at, "after");
      await post(one, ADDON, { isCoordinated: true })
        .then(async (written) => {
          const id = operationOf(written);
          if (id !== "") await confirmOrCancelApply(one.dependencies, id, { word: "confirm", decidedBy });
          hasCompleted = true;
        })
        .catch((error: unknown) => {
          if (!(error instanceof MachineDied)) throw error;
        });
      if (hasCompleted) break;
      one.fake.boot();
      const dependencies = one.reopen();
      expect((await recoverInterruptedApplies(dependencies)).ok).toBe(true);
      const isApplied = one.state().baseline.get()?.document.text === ADDON;
      expect(hasNewAddon(one)).toBe(isApplied);
      expect(one.fake.text("/etc/corium/config.yaml")).toBe(isApplied ? ADDON : BEFORE);
      one.state().close();
    }
  }, 120_000);
});

test("a coordinated apply drops an add-on once the controller's own API shows it uninstalled", async () => {
  const k0s = fakeK0s({ slowness: 0 });
  k0s.controlPlane = { members: ["n1", "n2", "n3"], leader: "n3" };
  const one = createApplyTestNode(ADDON, k0s);
  Object.assign(one.dependencies, { holdFor: () => new Promise(() => undefined) });
  expect(await post(one, BEFORE, { isCoordinated: true })).toMatchObject({
    status: 409,
    body: { reason: "immutable" },
  });
  k0s.uninstalled.add("ingress");
  const written = await post(one, BEFORE, { isCoordinated: true });
  expect(written).toMatchObject({ answer: { status: "written" } });
  expect(
    await confirmOrCancelApply(one.dependencies, operationOf(written), { word: "confirm", decidedBy }),
  ).toMatchObject({
    kind: "answer",
  });
  expect(hasNewAddon(one)).toBe(false);
});

describe("an add-on that Helm cannot install", () => {
  const k0sWithFailingChart = (): FakeK0s => Object.assign(fakeK0s({ slowness: 0 }), { badChart: "ingress" });
  const FAILED = { status: 409, body: { reason: "chart-failed", error: expect.stringContaining("can't locate") } };

  test.each([
    [false, { answer: { status: "reconciled" } }],
    [true, FAILED],
  ])("fails the apply of the last controller only (last: %p)", async (isLast, outcome) => {
    const { one } = createThreeControllerCluster(k0sWithFailingChart());
    const id = operationOf(await post(one, ADDON, { isCoordinated: true }));
    const done = await confirmOrCancelApply(one.dependencies, id, {
      word: "confirm",
      decidedBy: { ...decidedBy, isLast },
    });
    expect(done).toMatchObject(outcome);
    expect(one.state().baseline.get()?.document.text).toBe(ADDON);
  });

  test("fails the apply of an HA controller that is still alone", async () => {
    const ha = "ha: {enabled: true, virtualIP: 192.0.2.100/24, interface: eth0, authPass: secret12}\n";
    const k0s = k0sWithFailingChart();
    k0s.controlPlane = { members: ["n1"], leader: "n1" };
    expect(await post(createApplyTestNode(BEFORE + ha, k0s), ADDON + ha)).toMatchObject(FAILED);
  });
});

test("the last controller waits until Helm has installed the add-on", async () => {
  const { one } = createThreeControllerCluster();
  const id = operationOf(await post(one, ADDON, { isCoordinated: true }));
  await confirmOrCancelApply(one.dependencies, id, { word: "confirm", decidedBy: { ...decidedBy, isLast: true } });
  const { phase, steps = [] } = one.state().operations.get(id) ?? {};
  expect([phase, steps.at(-1)]).toMatchObject(["succeeded", { id: "apply:charts", state: "done" }]);
});
