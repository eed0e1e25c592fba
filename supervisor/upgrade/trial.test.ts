import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { newBootEnv } from "../../boot/bootenv.ts";
import type { Release } from "../../lib/bundle/model.ts";
import { INSTALLATION } from "../../test/support/fake-mirror.ts";
import type { Health } from "../../test/support/two-slots-node.ts";
import { DATASTORE, NEW, NEXT_MINOR, OLD, releaseOf, TwoSlots } from "../../test/support/two-slots.ts";
import { holdPath } from "../node/k0s-hold.ts";
import { readTrial, writeTrial } from "./records.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const QUICK = { leastSleepMs: 60_000 };
const onTrial = (health: Partial<Health>) => (release: Release) => (release === OLD ? {} : health);
const endOf = (node: TwoSlots): string => `${node.last()?.phase}: ${node.last()?.failureReason}`;
const versionsOfK0s = (node: TwoSlots): readonly string[] => node.k0sStarts.map(({ release }) => release.version);

async function statusOf(node: TwoSlots) {
  const status = await node.service().status();
  if (!status.ok) throw new Error(status.error.message);
  return status.value;
}

/** Once: right after a call that begins like this, while `when` holds. */
function dieAfter(node: TwoSlots, name: string, when = () => true): void {
  node.onCall = () => {
    if (!when() || node.host.calls.at(-1)?.startsWith(name) !== true) return;
    node.onCall = undefined;
    node.host.dieAt(1);
  };
}

describe("the gates", () => {
  test.each<[Partial<Health>, string]>([
    [{ hasApi: false }, "the API does not answer"],
    [{ hostname: "localhost" }, "the node is called localhost, not n1"],
    [{ address: undefined }, "eth0 is not up with an address"],
    [{ address: "192.0.2.99" }, "the address 192.0.2.10 is missing"],
    [{ hasRoute: false }, "there is no default route"],
    [{ nameServer: "" }, "there is no name server"],
    [{ isMounted: false }, "/var/lib/k0s is not mounted"],
    [{ argument: "" }, "the kernel was not given console=ttyS1"],
    [{ problems: ["no driver"] }, "no driver"],
    [{ apiRestarts: 5 }, "the API ends and is started again and again"],
    [{ takesConfig: false }, "spec.x is gone"],
    [{ panics: true }, "it did not boot as far as its program"],
  ])("with %j the new k0s never starts", async (health, why) => {
    const node = Object.assign(new TwoSlots(QUICK), { ails: onTrial(health) });
    const before = node.files();
    await node.upgrade(NEW);
    expect(endOf(node)).toStartWith("rolled-back: back on 1.0.0, since 1.1.0 failed its trial");
    expect(endOf(node)).toContain(why);
    expect([versionsOfK0s(node), node.files()]).toEqual([["1.0.0", "1.0.0"], before]);
    expect((await node.stage(NEW))?.code).toBe("failed-before");
  });

  test.each<[Partial<Health>, string]>([
    [{ k0sLoops: true }, "k0s ends and is started again and again: no such flag"],
    [{ isReady: false }, "the Node is not ready: no network plugin"],
    [{ hasKubelet: false, pods: 0 }, "the Node is not ready: the kubelet has not reported since this boot"],
    [{ hasPodNetwork: false }, "2 pods that ran before do not run: default/web-0 has not started since the boot"],
    [{ waitingPods: 1 }, "1 pod that ran before does not run: default/web-0 has CrashLoopBackOff"],
    [{ listsPods: false }, "the pods of this node can't be listed"],
  ])("with %j gate B is not passed", async (health, why) => {
    const node = Object.assign(new TwoSlots(QUICK), { ails: onTrial(health) });
    await node.upgrade(NEW);
    expect(versionsOfK0s(node)).toEqual(["1.0.0", "1.1.0", "1.0.0"]);
    expect((await statusOf(node)).failed).toMatchObject([{ version: "1.1.0", reason: expect.stringContaining(why) }]);
  });

  test("gate B reads every page of the pod list", async () => {
    const node = new TwoSlots(QUICK);
    node.ails = (release) => ({ pods: 230, waitingPods: release === OLD ? 0 : 230 });
    await node.upgrade(NEW);
    expect(endOf(node)).toContain("230 pods that ran before do not run");
  });

  test("a CronJob that starts a pod every minute does not fail gate B", async () => {
    const node = new TwoSlots();
    node.ails = (release, sinceMs) => ({ startsJob: release !== OLD && sinceMs % 60_000 > 50_000 });
    await node.upgrade(NEW);
    expect(node.running).toEqual(NEW);
  });

  test("a dead kubelet fails gate B on a Node that was not ready before, but reported", async () => {
    const node = new TwoSlots(QUICK);
    node.ails = (release) => ({ isReady: false, pods: 0, hasKubelet: release === OLD });
    await node.upgrade(NEW);
    expect(endOf(node)).toContain("the kubelet has not reported since this boot");
  });

  test("a kubelet that was dead before does not count against the release, nor do its pods", async () => {
    const node = Object.assign(new TwoSlots(QUICK), { ails: () => ({ hasKubelet: false }) });
    await node.upgrade(NEW);
    expect(node.running).toEqual(NEW);
  });

  test.each<[Partial<Health>, string]>([
    [{ hasKubelet: false }, "the kubelet has not reported since this boot"],
    [{ hasPodNetwork: false }, "default/web-0 has not started since the boot"],
    [{ waitingPods: 1 }, "default/web-0 has CrashLoopBackOff"],
    [{ startsJob: true, pods: 2 }, "succeeded"],
  ])("from the record of a release that lists only waiting pods, %j ends with: %s", async (health, end) => {
    const node = Object.assign(new TwoSlots(QUICK), { ails: onTrial(health) });
    node.onCall = () => {
      const trial = readTrial(node.state);
      if (trial === undefined) return;
      node.onCall = undefined;
      writeTrial(node.state, { ...trial, before: { ...trial.before, cluster: { waitingPods: [] } } });
    };
    await node.upgrade(NEW);
    expect([node.onCall, endOf(node)]).toEqual([undefined, expect.stringContaining(end)]);
  });

  test("pods that could not be listed before an upgrade were taken for running, and their waits blamed on the release", async () => {
    const node = new TwoSlots(QUICK);
    node.ails = (release) => (release === OLD ? { listsPods: false } : { waitingPods: 2 });
    await node.upgrade(NEW);
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, failed: [] });
  });

  test("what did not work before is not asked for, an API that is turned off included", async () => {
    const node = new TwoSlots(QUICK);
    node.ails = () => ({ hasApi: false, hasRoute: false, isReady: false, waitingPods: 2, problems: ["no driver"] });
    await node.upgrade(NEW);
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, previous: { version: "1.0.0" } });
  });

  test.each([
    [300, NEW],
    [120, OLD],
  ])("a route that comes after 200 s, with %d s to settle", async (settleSeconds, ends) => {
    const node = new TwoSlots({ leastSleepMs: 20_000 });
    node.ails = (release, sinceMs) => ({ hasRoute: release === OLD || sinceMs > 200_000 });
    await node.stage(NEW);
    await node.start("apply", { settleSeconds });
    expect(node.running).toEqual(ends);
    expect(node.k0sStarts.filter(({ release, atMs }) => release !== OLD && atMs <= 200_000)).toEqual([]);
  });

  test("the steady minute begins anew after a lack", async () => {
    const node = new TwoSlots();
    node.ails = (release, sinceMs) => ({ isReady: release === OLD || sinceMs < 50_000 || sinceMs > 55_000 });
    await node.upgrade(NEW);
    expect([node.running, node.host.clock.monotonicMs()]).toEqual([NEW, 56_000 + 60_000]);
  });

  test("an etcd controller stays on the next minor version although gate B fails, and says so", async () => {
    const node = Object.assign(new TwoSlots({ ...QUICK, kind: "etcd" }), { ails: onTrial({ k0sLoops: true }) });
    await node.upgrade(NEXT_MINOR);
    expect(endOf(node)).toStartWith("failed: release 1.1.0 has to stay, although k0s ends");
    expect([node.env().good, node.violations]).toEqual(["B", []]);
  });

  test("an etcd controller whose trial crashed after it was marked good restarted without end", async () => {
    const node = new TwoSlots({ ...QUICK, kind: "etcd" });
    // In each boot, and only the trial's program asks for the health.
    node.onCall = () => {
      const isAsking = node.host.calls.at(-1)?.endsWith("/v1/health") === true;
      if (isAsking && node.env().good === "B") node.host.dieAt(1);
    };
    await Object.assign(node, { dies: "process" }).upgrade(NEXT_MINOR);
    expect([node.boots, node.violations, node.isK0sUp()]).toEqual([3, [], true]);
    expect(endOf(node)).toStartWith("failed: release 1.1.0 has to stay, although gate B was cut off");
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, previous: { version: "1.0.0" } });
  });

  test("an etcd controller that could not read its ESP any more restarted without end", async () => {
    const node = new TwoSlots({ ...QUICK, kind: "etcd" });
    node.ails = () => {
      if (versionsOfK0s(node).includes("1.1.0")) node.host.programs.set("mount", () => ({ exitCode: 32 }));
      return {};
    };
    await node.upgrade(NEXT_MINOR);
    expect([node.boots, node.violations, node.isK0sUp()]).toEqual([2, [], true]);
  });
});

describe("a worker that finds no controller", () => {
  test("keeps the release staged, but out of the boot menu, which started it unwatched", async () => {
    const node = Object.assign(new TwoSlots({ ...QUICK, kind: "worker" }), { ails: onTrial({ hasController: false }) });
    await node.upgrade(NEW);
    expect(await statusOf(node)).toMatchObject({ target: { state: "staged" }, failed: [] });
    expect(node.env().state.B).toBe("fail");
    node.ails = () => ({});
    await node.start();
    expect(node.running).toEqual(NEW);
  });

  test("blames the release if only its dead kubelet keeps the node-local load balancer from running", async () => {
    const node = new TwoSlots({ ...QUICK, kind: "worker" });
    node.ails = onTrial({ hasKubelet: false, hasLocalBalancer: true });
    await node.upgrade(NEW);
    expect((await statusOf(node)).failed).toHaveLength(1);
  });

  test("was held blameless although the release had lost its route", async () => {
    const node = new TwoSlots({ ...QUICK, kind: "worker" });
    node.ails = (release, sinceMs) =>
      release !== OLD && sinceMs > 9_000 ? { hasController: false, hasRoute: false } : {};
    await node.upgrade(NEW);
    expect((await statusOf(node)).failed).toHaveLength(1);
  });
});

describe("the way back", () => {
  const lateDisk = (release: Release, sinceMs: number, node: TwoSlots): Partial<Health> =>
    release === OLD ? { isMounted: node.boots < 3 || sinceMs > 300_000 } : { isReady: false };

  test("waits for a data disk with k0s held, and sets aside what the newer k0s wrote", async () => {
    const node = new TwoSlots(QUICK);
    node.ails = (release, sinceMs) => lateDisk(release, sinceMs, node);
    await node.upgrade(NEXT_MINOR);
    expect(node.k0sStarts.at(-1)).toMatchObject({ files: node.k0sStarts[0]?.files, atMs: 301_000 });
    expect([node.host.text(DATASTORE), node.host.text("/var/lib/k0s/db.failed-trial/state.db")]).toEqual(["36", "37"]);
    expect(endOf(node)).toContain("set aside in /var/lib/k0s/db.failed-trial");
  });

  test("a daemon that died while it waited left k0s held for good", async () => {
    const node = Object.assign(new TwoSlots(QUICK), { dies: "process" });
    node.ails = (release, sinceMs) => lateDisk(release, sinceMs, node);
    dieAfter(node, "files.", () => node.boots === 3 && node.host.clock.monotonicMs() > 300_000);
    await node.upgrade(NEW);
    expect([node.onCall, node.host.text(holdPath("/run/corium")), node.isK0sUp()]).toEqual([
      undefined,
      undefined,
      true,
    ]);
  });

  test("an ESP that can't be written does not keep k0s from files that are back", async () => {
    const node = new TwoSlots(QUICK);
    const dd = node.disks.programs()["dd"] ?? (() => "");
    const isStuck = () => node.boots === 3 && node.host.clock.monotonicMs() < 300_000;
    node.host.programs.set("dd", (...given) => (isStuck() ? { exitCode: 1 } : dd(...given)));
    await Object.assign(node, { ails: onTrial({ isReady: false }) }).upgrade(NEW);
    expect([node.k0sStarts.at(-1)?.atMs, node.last()?.phase]).toEqual([1_000, "rolled-back"]);
  });

  test("a snapshot that is gone does not keep the node waiting", async () => {
    const node = new TwoSlots(QUICK);
    node.ails = (release) => {
      if (node.boots === 3)
        for (const path of node.host.paths("/var/lib/corium/state/snapshots/")) node.host.drop(path);
      return { isReady: release === OLD };
    };
    await node.upgrade(NEXT_MINOR);
    expect([node.last()?.phase, node.isK0sUp(), node.violations]).toEqual(["rolled-back", true, []]);
  });

  test("a slot that could not be armed, with an ESP that was away for a while, left the node busy", async () => {
    const node = new TwoSlots(QUICK);
    await node.stage(NEW);
    const mount = node.disks.programs()["mount"] ?? (() => "");
    const isAway = () => node.state.meta.get("trial") !== undefined && node.host.clock.monotonicMs() < 100_000;
    node.host.programs.set("mount", (...given) => (isAway() ? { exitCode: 32 } : mount(...given)));
    await node.start();
    expect(endOf(node)).toStartWith("failed: release 1.1.0 was not tried: the ESP can't be mounted");
  });
});

describe("snapshots", () => {
  test("a retry uses the same one, and the newest three are kept", async () => {
    const node = Object.assign(new TwoSlots(QUICK), { ails: onTrial({ apiRestarts: 5 }) });
    const tried = async () => (await node.upgrade(NEW, { retryFailed: true }), (await statusOf(node)).snapshots);
    const first = await tried();
    expect(await tried()).toEqual(first);
    const newest: string[] = [];
    for (const edit of ["a", "b", "c"]) {
      await node.host.files.write("/etc/k0s/k0s.yaml", `# ${edit}\n`, { mode: 0o600 });
      newest.unshift((await tried())[0]?.path ?? "");
    }
    expect((await statusOf(node)).snapshots.map(({ path }) => path)).toEqual(newest);
    const onDisk = node.host.paths("/var/lib/corium/state/snapshots/").filter((path) => path.endsWith(".json"));
    expect(onDisk).toEqual(newest.map((path) => `${path}/files.json`).toSorted());
  });

  test("one taken without the data disk had the way back delete the manifests", async () => {
    const node = new TwoSlots(QUICK);
    await node.stage(NEW);
    Object.assign(node, { ails: () => ({ isMounted: false }) }).show();
    await node.start();
    expect([endOf(node), node.boots]).toEqual([expect.stringContaining("/var/lib/k0s is not mounted"), 1]);
  });

  test("without room for one nothing is armed", async () => {
    const node = new TwoSlots(QUICK);
    await node.stage(NEW);
    await Object.assign(node, { freeBytes: 1024 }).start();
    expect([endOf(node), node.boots]).toEqual([expect.stringContaining("a snapshot needs"), 1]);
  });
});

describe("going back later", () => {
  async function upgraded(release = NEW, kind: "sqlite" | "etcd" | "worker" = "sqlite"): Promise<TwoSlots> {
    const node = new TwoSlots({ ...QUICK, kind });
    await node.upgrade(release);
    return node;
  }

  test("a rollback is a trial like any other, and notes the release that it leaves", async () => {
    const node = await upgraded();
    await node.start("rollback");
    expect([node.running, node.env().good, node.last()?.phase]).toEqual([OLD, "A", "succeeded"]);
    expect((await node.stage(NEW))?.message).toContain("it was left by a rollback");
  });

  test("the timer undid a downgrade", async () => {
    const node = await upgraded();
    await node.stage(releaseOf("1.0.5"), { allowDowngrade: true });
    await node.start();
    expect((await node.stage(NEW))?.message).toContain("it was left by a downgrade");
  });

  test("a power cut in a rollback cost the previous release", async () => {
    const node = await upgraded();
    dieAfter(node, "http", () => node.running === OLD);
    await node.start("rollback");
    expect([node.running, node.last()?.phase]).toEqual([NEW, "rolled-back"]);
    await node.start("rollback");
    expect(node.running).toEqual(OLD);
  });

  test("a slot chosen in the boot menu is not staged over, and a rollback makes it stay", async () => {
    const node = await upgraded();
    await node.boot("A");
    expect((await node.stage(releaseOf("1.2.0")))?.code).toBe("not-good-slot");
    await node.start("rollback");
    expect([node.running, node.env().good]).toEqual([OLD, "A"]);
  });

  test("there the status named the kept release as running", async () => {
    const node = await upgraded();
    await node.boot("A");
    const { running, kept, previous } = await statusOf(node);
    expect([running.version, kept?.version, previous]).toEqual(["1.0.0", "1.1.0", undefined]);
    await node.boot();
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, previous: { version: "1.0.0" } });
    expect(await statusOf(node)).not.toHaveProperty("kept");
  });

  test("a renewal with the previous release is not taken for a boot from the menu", async () => {
    const node = await upgraded();
    node.disks.esps.set("vda", newBootEnv(INSTALLATION));
    await node.boot();
    const { running, kept, previous } = await statusOf(node);
    expect([running.version, kept, previous]).toEqual(["1.0.0", undefined, undefined]);
  });

  test("there a daemon that died before the restart left the node busy", async () => {
    const node = Object.assign(await upgraded(), { dies: "process" });
    await node.boot("A");
    dieAfter(node, "exec dd");
    await node.start("rollback");
    expect([endOf(node), node.env().try]).toEqual([expect.stringContaining("was not tried"), undefined]);
  });

  test.each([
    ["sqlite", "k0s-older"],
    ["etcd", "k0s-older"],
    ["worker", undefined],
  ] as const)("over a minor version of k0s, %s: %s", async (kind, code) => {
    expect((await (await upgraded(NEXT_MINOR, kind)).start("rollback"))?.code).toBe(code);
  });

  test.each([
    ["sqlite", false],
    ["etcd", false],
    ["worker", true],
  ] as const)("the boot menu started the older k0s on the newer one's datastore: %s", async (kind, runs) => {
    const node = await upgraded(NEXT_MINOR, kind);
    await node.boot("A");
    expect([node.isK0sUp(), node.violations]).toEqual([runs, []]);
    expect(node.host.text(holdPath("/run/corium"))).toEqual(
      runs ? undefined : expect.stringMatching(/is not started on a datastore .*; start the newer release/),
    );
    await node.boot();
    expect([node.running, node.isK0sUp()]).toEqual([NEXT_MINOR, true]);
  });

  test("nothing to start is refused", async () => {
    const node = new TwoSlots();
    expect([(await node.start())?.code, (await node.start("rollback"))?.code]).toEqual(["not-staged", "no-previous"]);
    await node.stage(NEW);
    expect((await node.start("rollback"))?.code).toBe("no-previous");
  });
});

test.each([
  ["sqlite", true],
  ["etcd", false],
] as const)("a renewal with an older k0s in the middle of a trial gave it the newer %s", async (kind, runs) => {
  const node = new TwoSlots({ ...QUICK, kind });
  const renewed = releaseOf("1.0.1");
  node.onCall = () => {
    if (!versionsOfK0s(node).includes("1.1.0")) return;
    node.onCall = undefined;
    node.host.dieAt(1);
    node.disks.slots.A = { root: renewed, env: `\nroothash=${renewed.digest}\n` };
    node.disks.esps.set("vda", newBootEnv(INSTALLATION));
  };
  await node.upgrade(NEXT_MINOR);
  expect(node.state.operations.list().map(({ failureReason }) => failureReason)).toContain(
    "the system was renewed from the outside before the trial had ended",
  );
  expect([node.running, node.isK0sUp(), node.violations]).toEqual([renewed, runs, []]);
  await node.upgrade(NEXT_MINOR);
  expect([node.running, node.isK0sUp()]).toEqual([NEXT_MINOR, true]);
});

test("a mirrored system writes its arrays and both ESPs, there and back", async () => {
  const node = new TwoSlots({ ...QUICK, isMirrored: true });
  await node.stage(NEW);
  expect(node.host.node("/run/corium/slots/root-b")?.target).toBe("/dev/md6");
  await node.start();
  expect([...node.disks.esps.values()].map(({ good }) => good)).toEqual(["B", "B"]);
  await Object.assign(node, { ails: () => ({ panics: node.running.version === "1.2.0" }) }).upgrade(releaseOf("1.2.0"));
  expect([node.running, ...[...node.disks.esps.values()].map(({ state }) => state.A)]).toEqual([NEW, "fail", "fail"]);
});
