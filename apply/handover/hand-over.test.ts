/** Tests the handover on a fake host: what is moved, in which order, and what remains after an interruption. */
import { afterEach, describe, expect, test } from "bun:test";
import { MachineDied } from "../../test/support/fake-host.ts";
import { type FakeK0s, fakeK0s, k0sError } from "../../test/support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { startCniHandover, recoverCniHandover } from "./hand-over.ts";
import {
  type CniHandoverDependencies,
  refreshCniHandoverCondition,
  type CniHandoverPlanResult,
  planCniHandover,
} from "./inspect.ts";

const CNI = `manifests: [{name: cni, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}]}]
`;
const text = (handover: string, role = "single"): string =>
  `role: ${role}\nnode: {name: n1}\ncluster: {name: shop, endpoint: api.example.com}\nnetwork: {cni: custom, handover: {${handover}}}\n${CNI}`;
const MANUAL = text("mode: manual, stack: cni");
const AUTOMATIC = text("mode: automatic, stack: cni, application: {name: cni, namespace: argocd}");
const FILE = "/var/lib/k0s/manifests/cni/a.yaml";
const KEPT = "/var/lib/k0s/handed-over/cni/a.yaml";
const requester = { kind: "local" } as const;
afterEach(cleanUpApplyTestNodes);

const setArgoApplication = (k0s: FakeK0s, sync = "Synced", health = "Healthy"): void => {
  const status = { sync: { status: sync }, health: { status: health } };
  k0s.objects.set("applications.argoproj.io argocd/cni", {
    metadata: { name: "cni" },
    spec: { syncPolicy: { automated: {} } },
    status,
  });
};

async function handOver(dependencies: CniHandoverDependencies): Promise<CniHandoverPlanResult> {
  const planned = await planCniHandover(dependencies);
  if (planned.kind !== "planned") return planned;
  const started = startCniHandover(dependencies, planned.plan, requester);
  if (started.kind === "begun") await started.ended;
  return planned;
}

const stackLocation = ({ fake }: ApplyTestNode): "in" | "out" | "neither" =>
  fake.text(FILE) !== undefined && fake.text(KEPT) === undefined
    ? "in"
    : fake.text(FILE) === undefined && fake.text(KEPT) !== undefined
      ? "out"
      : "neither";
const k0sUnit = ({ fake }: ApplyTestNode) => fake.unitTable.get("k0scontroller.service");
const listServiceAndRenameCalls = ({ fake }: ApplyTestNode): readonly string[] =>
  fake.calls.filter((call) => /^systemd\.(?:stop|start|restart)|^files\.rename/.test(call));

test("stops k0s, moves the directory, starts k0s and records the new baseline", async () => {
  const node = createApplyTestNode(MANUAL);
  const recorded = node.state().baseline.get();
  if (recorded === undefined) throw new Error("no baseline");
  const before = { ...recorded, rendered: { [FILE]: "1", "/etc/k0s/k0s.yaml": "2" } };
  node.state().baseline.set(before);
  await handOver(node.dependencies);
  expect(listServiceAndRenameCalls(node)).toEqual([
    "systemd.stop k0scontroller.service",
    "files.rename /var/lib/k0s/manifests/cni /var/lib/k0s/handed-over/cni",
    "systemd.start k0scontroller.service",
  ]);
  expect(stackLocation(node)).toBe("out");
  const state = node.state();
  expect(state.operations.list()[0]).toMatchObject({ kind: "handover", phase: "succeeded", requester });
  expect(state.handover.condition()).toMatchObject({ status: "True", reason: "HandedOver" });
  expect(state.handover.condition()?.message).toContain("/var/lib/k0s/handed-over/cni");
  // The document is unchanged but renders fewer files. The baseline records that, so it is not drift.
  expect(state.baseline.get()?.document).toEqual(before.document);
  expect(state.baseline.get()?.inputHash).not.toBe(before.inputHash);
  expect(state.baseline.get()?.rendered).toEqual({ "/etc/k0s/k0s.yaml": "2" });

  expect(await handOver(node.dependencies)).toMatchObject({ kind: "done", done: { stack: "cni" } });
  expect(state.operations.list()).toHaveLength(1);
});

describe("refuses without stopping k0s", () => {
  test.each([
    ["there is no network.handover", `role: single\nnode: {name: n1}\n`, "no-handover"],
    ["the handover is disabled", text("mode: disabled, stack: cni"), "handover-disabled"],
  ])("%s", async (_, document, reason) => {
    const node = createApplyTestNode(document);
    expect(await handOver(node.dependencies)).toMatchObject({ kind: "refused", status: 409, reason });
    expect([node.fake.calls, node.state().operations.list()]).toEqual([[], []]);
  });

  test("in automatic mode until the Application is Synced and Healthy, and reports its state", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    const node = createApplyTestNode(AUTOMATIC, k0s);
    expect(await handOver(node.dependencies)).toMatchObject({ reason: "not-synced" });
    setArgoApplication(k0s, "OutOfSync");
    const refused = await handOver(node.dependencies);
    expect(JSON.stringify(refused)).toContain("Application argocd/cni is OutOfSync");
    expect(listServiceAndRenameCalls(node)).toEqual([]);
    setArgoApplication(k0s);
    await handOver(node.dependencies);
    expect(stackLocation(node)).toBe("out");
  });

  test("a dry run leaves a Failed condition unchanged, so it triggers no retry", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    setArgoApplication(k0s);
    const node = createApplyTestNode(AUTOMATIC, k0s);
    node.state().handover.set({ status: "False", reason: "Failed", message: "it failed", atMs: 1 });
    expect(await planCniHandover(node.dependencies)).toMatchObject({ kind: "planned" });
    expect(node.state().handover.condition()?.reason).toBe("Failed");
  });

  test("when the controllers of the cluster cannot be listed", async () => {
    const node = createApplyTestNode(text("mode: manual, stack: cni", "controller"));
    const unit = k0sUnit(node);
    if (unit !== undefined) unit.activeState = "failed";
    expect(await handOver(node.dependencies)).toMatchObject({ kind: "refused", status: 503 });
  });

  test("when another document was applied after planning", async () => {
    const node = createApplyTestNode(MANUAL);
    const planned = await planCniHandover(node.dependencies);
    if (planned.kind !== "planned") throw new Error("refused");
    const started = startCniHandover(node.dependencies, { ...planned.plan, document: 99 }, requester);
    expect(started.kind).toBe("changed");
    expect([listServiceAndRenameCalls(node), stackLocation(node), node.state().operations.running()]).toEqual([
      [],
      "in",
      undefined,
    ]);
  });
});

test("moves the stack back, starts k0s and reports its last log message if k0s fails without the stack", async () => {
  const k0s = fakeK0s({ slowness: 0 });
  const node = createApplyTestNode(MANUAL, k0s);
  const unit = k0sUnit(node);
  if (unit === undefined) throw new Error("no unit");
  // This k0s runs only while the stack is in place.
  unit.ends = (_, fake) => (fake.text(FILE) === undefined ? { afterMs: 1_000, says: "no CNI" } : undefined);
  k0s.on("status", ({ host }) => (host.text(FILE) === undefined ? k0sError("not running") : undefined));
  await handOver(node.dependencies);
  expect([stackLocation(node), unit.activeState]).toEqual(["in", "active"]);
  expect(node.state().operations.list()[0]).toMatchObject({
    phase: "rolled-back",
    failureReason: expect.stringContaining("no CNI"),
  });
  expect(node.state().handover.done()).toBeUndefined();
  expect(node.state().handover.condition()).toMatchObject({ status: "False", reason: "Failed" });
});

test("moves nothing if k0s does not stop", async () => {
  const node = createApplyTestNode(MANUAL);
  const unit = k0sUnit(node);
  if (unit === undefined) throw new Error("no unit");
  unit.onStop = () => Object.assign(unit, { activeState: "deactivating", mainPid: 9 });
  await handOver(node.dependencies);
  expect(stackLocation(node)).toBe("in");
  expect(listServiceAndRenameCalls(node).some((call) => call.startsWith("files.rename"))).toBe(false);
  expect(node.state().operations.list()[0]).toMatchObject({ phase: "failed" });
});

describe("interrupted at any host call", () => {
  const interruptions = [
    ["power lost before the call", "before", (node: ApplyTestNode) => node.fake.boot()],
    ["power lost after the call", "after", (node: ApplyTestNode) => node.fake.boot()],
    ["the process killed while k0s keeps its state", "after", (node: ApplyTestNode) => node.fake.respawn()],
  ] as const;
  test.each(interruptions)(
    "%s: the stack is either handed over or in place, and k0s runs",
    async (_, when, revive) => {
      const finalLocations = new Set<string>();
      for (let at = 1; ; at += 1) {
        const node = createApplyTestNode(MANUAL);
        node.fake.dieAt(at, when);
        let hasCompleted = true;
        await handOver(node.dependencies).catch((error: unknown) => {
          if (!(error instanceof MachineDied)) throw error;
          hasCompleted = false;
        });
        if (hasCompleted) break;
        revive(node);
        const dependencies = node.reopen();
        const interrupted = dependencies.state.operations.list().filter(({ phase }) => phase === "running");
        // The test process still owns the operation, so mark it as abandoned. On a real node the owner has died.
        const operations = { ...dependencies.state.operations, abandoned: () => interrupted };
        const recovered = await recoverCniHandover({ ...dependencies, state: { ...dependencies.state, operations } });
        expect(recovered.ok).toBe(true);
        const location = stackLocation(node);
        expect(location).not.toBe("neither");
        const isHandedOver = node.state().handover.done() !== undefined;
        expect(isHandedOver).toBe(location === "out");
        expect(k0sUnit(node)?.activeState).toBe("active");
        expect(node.state().operations.running()).toBeUndefined();
        if (interrupted.length > 0) {
          expect(node.state().operations.list()[0]?.phase).toBe(isHandedOver ? "succeeded" : "failed");
          finalLocations.add(location);
        }
        // A retry succeeds.
        await handOver(node.reopen());
        expect(stackLocation(node)).toBe("out");
        node.state().close();
      }
      expect([...finalLocations].toSorted()).toEqual(["in", "out"]);
    },
    300_000,
  );
});

test("recovery waits until the disk with k0s's data is mounted", async () => {
  const node = createApplyTestNode(`${MANUAL}disks: [{name: data, device: {serial: A1}, mountPoint: /var/lib/k0s}]\n`);
  node.fake.unitTable.set("var-lib-k0s.mount", { ...k0sUnitOf(node), activeState: "inactive" });
  const started = node.state().operations.begin({ kind: "handover", requester, version: "1", atMs: 1 });
  if (!started.ok) throw new Error("busy");
  const operations = { ...node.state().operations, abandoned: () => [started.value] };
  const dependencies = { ...node.dependencies, state: { ...node.state(), operations } };
  expect(await recoverCniHandover(dependencies)).toMatchObject({ ok: false, error: { code: "not-mounted" } });
  expect(node.state().operations.running()).toBeDefined();
  node.fake.unitTable.set("var-lib-k0s.mount", { ...k0sUnitOf(node), activeState: "active" });
  expect((await recoverCniHandover(dependencies)).ok).toBe(true);
  expect(node.state().operations.list()[0]?.phase).toBe("failed");
});

function k0sUnitOf(node: ApplyTestNode) {
  const unit = k0sUnit(node);
  if (unit === undefined) throw new Error("no unit");
  return unit;
}

describe("the handover condition", () => {
  const refreshWith = async (document: string, k0s = fakeK0s({ slowness: 0 })) => {
    const node = createApplyTestNode(document, k0s);
    await refreshCniHandoverCondition(node.dependencies);
    return node;
  };

  test.each([
    ["disabled", "Disabled"],
    ["manual", "Manual"],
  ])("is False in mode %s, without querying the cluster", async (mode, reason) => {
    const node = await refreshWith(text(`mode: ${mode}, stack: cni`));
    expect(node.state().handover.condition()).toMatchObject({ status: "False", reason });
    expect(node.fake.calls).toEqual([]);
  });

  test("keeps its timestamp and emits no second event while it is unchanged", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    const node = await refreshWith(AUTOMATIC, k0s);
    const { atMs } = node.state().handover.condition() ?? {};
    const events = () =>
      node
        .state()
        .events.since(0, 100)
        .filter(({ kind }) => kind === "handover").length;
    const eventCount = events();
    await node.fake.clock.sleep(60_000);
    await refreshCniHandoverCondition(node.dependencies);
    expect([node.state().handover.condition()?.atMs, events()]).toEqual([atMs, eventCount]);
    setArgoApplication(k0s);
    await refreshCniHandoverCondition(node.dependencies);
    expect(node.state().handover.condition()).toMatchObject({ status: "True", reason: "Synced" });
    expect(events()).toBe(eventCount + 1);
  });

  test("stays True when a query times out, and becomes False when the Application is out of sync", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    setArgoApplication(k0s);
    const node = await refreshWith(AUTOMATIC, k0s);
    k0s.kube.failure = { exitCode: null, timedOut: true };
    await refreshCniHandoverCondition(node.dependencies);
    expect(node.state().handover.condition()?.status).toBe("True");
    delete k0s.kube.failure;
    setArgoApplication(k0s, "OutOfSync");
    await refreshCniHandoverCondition(node.dependencies);
    expect(node.state().handover.condition()).toMatchObject({ status: "False", reason: "NotSynced" });
  });

  test("on a cluster with several controllers suggests a command that names all of them", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    k0s.controlPlane = { members: ["n1", "n2", "n3"], leader: "n2" };
    setArgoApplication(k0s);
    const node = await refreshWith(AUTOMATIC.replace("single", "controller"), k0s);
    expect(node.state().handover.condition()?.message).toContain(
      "`cctl handover CONTROLLER…` with the addresses of n1, n2, n3",
    );
  });
});
