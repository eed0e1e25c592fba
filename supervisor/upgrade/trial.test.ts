import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { createInitialBootEnv } from "../../boot/bootenv.ts";
import type { ReleaseMetadata } from "../../lib/bundle/model.ts";
import { MIRROR_INSTALLATION_ID } from "../../test/support/fake-disks/system-disks.ts";
import type { SimulatedNodeConditions } from "../../test/support/two-slots-node.ts";
import {
  TWO_SLOT_DATASTORE_PATH,
  NEW_RELEASE,
  NEXT_K0S_MINOR_RELEASE,
  OLD_RELEASE,
  sampleRelease,
  TwoSlotMachine,
} from "../../test/support/two-slots.ts";
import { k0sStartBlockerPath } from "../node/lifecycle/k0s-hold.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const QUICK = { leastSleepMs: 60_000 };
const onTrial = (health: Partial<SimulatedNodeConditions>) => (release: ReleaseMetadata) =>
  release === OLD_RELEASE ? {} : health;
const describeOutcome = (node: TwoSlotMachine): string => `${node.last()?.phase}: ${node.last()?.failureReason}`;
const startedReleaseVersions = (node: TwoSlotMachine): readonly string[] =>
  node.k0sStarts.map(({ release }) => release.version);

async function statusOf(node: TwoSlotMachine) {
  const status = await node.service().status();
  if (!status.ok) throw new Error(status.error.message);
  return status.value;
}

/** Kills the node once, right after the first call that starts with `name` while `when` is true. */
function dieAfter(node: TwoSlotMachine, name: string, when = () => true): void {
  node.onCall = () => {
    if (!when() || node.host.calls.at(-1)?.startsWith(name) !== true) return;
    node.onCall = undefined;
    node.host.dieAt(1);
  };
}

describe("the health gates of a trial boot", () => {
  test.each<[Partial<SimulatedNodeConditions>, string]>([
    [{ hasApi: false }, "the API is not responding"],
    [{ hostname: "localhost" }, "the hostname changed from n1 to localhost"],
    [{ hasNetworkDriver: false }, "interface eth0 is down or has no address"],
    [{ hasRoute: false, hostname: "localhost" }, "there is no default route"],
    [{ isMounted: false }, "/var/lib/k0s is not mounted"],
    [{ argument: "" }, "the kernel argument console=ttyS1 is missing"],
    [{ problems: ["no driver"] }, "no driver"],
    [{ apiRestarts: 5 }, "the API daemon is crash-looping"],
    [{ takesConfig: false }, "spec.x is gone"],
    [{ panics: true }, "the release did not boot far enough to start Corium"],
  ])("with %j, gate A fails and the new k0s never starts", async (health, expectedReason) => {
    const node = Object.assign(new TwoSlotMachine(QUICK), { ails: onTrial(health) });
    const before = node.files();
    await node.upgrade(NEW_RELEASE);
    expect(describeOutcome(node)).toStartWith("rolled-back: rolled back to 1.0.0 because 1.1.0 failed its trial boot");
    expect(describeOutcome(node)).toContain(expectedReason);
    expect([startedReleaseVersions(node), node.files()]).toEqual([["1.0.0", "1.0.0"], before]);
    expect((await node.stage(NEW_RELEASE))?.code).toBe("failed-before");
  });

  test.each<[Partial<SimulatedNodeConditions>, string]>([
    [{ k0sLoops: true }, "k0s is crash-looping: no such flag"],
    [{ isReady: false }, "the Node is not ready: no network plugin"],
    [{ hasKubelet: false, pods: 0 }, "the Node is not ready: the kubelet has not reported since this boot"],
    [
      { hasPodNetwork: false },
      "2 previously running pods are not running: default/web-0 has not started since the reboot",
    ],
    [{ waitingPods: 1 }, "1 previously running pod is not running: default/web-0 is in CrashLoopBackOff"],
    [{ listsPods: false }, "failed to list this node's pods"],
  ])("with %j, gate B fails", async (health, expectedReason) => {
    const node = Object.assign(new TwoSlotMachine(QUICK), { ails: onTrial(health) });
    await node.upgrade(NEW_RELEASE);
    expect(startedReleaseVersions(node)).toEqual(["1.0.0", "1.1.0", "1.0.0"]);
    expect((await statusOf(node)).failed).toMatchObject([
      { version: "1.1.0", reason: expect.stringContaining(expectedReason) },
    ]);
  });

  test("gate B reads every page of the pod list", async () => {
    const node = new TwoSlotMachine(QUICK);
    node.ails = (release) => ({ pods: 230, waitingPods: release === OLD_RELEASE ? 0 : 230 });
    await node.upgrade(NEW_RELEASE);
    expect(describeOutcome(node)).toContain("230 previously running pods are not running");
  });

  test("a CronJob that starts a pod every minute does not fail gate B", async () => {
    const node = new TwoSlotMachine();
    node.ails = (release, sinceMs) => ({ startsJob: release !== OLD_RELEASE && sinceMs % 60_000 > 50_000 });
    await node.upgrade(NEW_RELEASE);
    expect(node.running).toEqual(NEW_RELEASE);
  });

  test("a dead kubelet fails gate B if it was reporting before, even though the Node was not ready", async () => {
    const node = new TwoSlotMachine(QUICK);
    node.ails = (release) => ({ isReady: false, pods: 0, hasKubelet: release === OLD_RELEASE });
    await node.upgrade(NEW_RELEASE);
    expect(describeOutcome(node)).toContain("the kubelet has not reported since this boot");
  });

  test("a kubelet that was dead before does not count against the release, nor do its pods", async () => {
    const node = Object.assign(new TwoSlotMachine(QUICK), { ails: () => ({ hasKubelet: false }) });
    await node.upgrade(NEW_RELEASE);
    expect(node.running).toEqual(NEW_RELEASE);
  });

  test("waiting pods are not blamed on the release if pods could not be listed before the upgrade", async () => {
    const node = new TwoSlotMachine(QUICK);
    node.ails = (release) => (release === OLD_RELEASE ? { listsPods: false } : { waitingPods: 2 });
    await node.upgrade(NEW_RELEASE);
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, failed: [] });
  });

  test("anything that did not work before is not required, including a disabled API", async () => {
    const node = new TwoSlotMachine(QUICK);
    node.ails = () => ({ hasApi: false, hasRoute: false, isReady: false, waitingPods: 2, problems: ["no driver"] });
    await node.upgrade(NEW_RELEASE);
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, previous: { version: "1.0.0" } });
  });

  test.each([
    [300, NEW_RELEASE],
    [120, OLD_RELEASE],
  ])(
    "a route that appears after 200 s passes only if the settle time of %d s is long enough",
    async (settleSeconds, expectedRelease) => {
      const node = new TwoSlotMachine({ leastSleepMs: 20_000 });
      node.ails = (release, sinceMs) => ({ hasRoute: release === OLD_RELEASE || sinceMs > 200_000 });
      await node.stage(NEW_RELEASE);
      await node.start("apply", { settleSeconds });
      expect(node.running).toEqual(expectedRelease);
      expect(node.k0sStarts.filter(({ release, atMs }) => release !== OLD_RELEASE && atMs <= 200_000)).toEqual([]);
    },
  );

  test("the one-minute stability period restarts after a regression", async () => {
    const node = new TwoSlotMachine();
    node.ails = (release, sinceMs) => ({ isReady: release === OLD_RELEASE || sinceMs < 50_000 || sinceMs > 55_000 });
    await node.upgrade(NEW_RELEASE);
    expect([node.running, node.host.clock.monotonicMs()]).toEqual([NEW_RELEASE, 56_000 + 60_000]);
  });

  test("an etcd controller keeps the next minor version although gate B fails, and reports that", async () => {
    const node = Object.assign(new TwoSlotMachine({ ...QUICK, kind: "etcd" }), { ails: onTrial({ k0sLoops: true }) });
    await node.upgrade(NEXT_K0S_MINOR_RELEASE);
    expect(describeOutcome(node)).toStartWith(
      "failed: release 1.1.0 failed its trial boot but cannot be rolled back: k0s is crash-looping",
    );
    expect([node.env().good, node.violations]).toEqual(["B", []]);
  });

  test("an etcd controller does not reboot in a loop if its trial crashes after the slot was marked good", async () => {
    const node = new TwoSlotMachine({ ...QUICK, kind: "etcd" });
    // Crash the trial program in every boot. It is the only caller of the health endpoint.
    node.onCall = () => {
      const isAsking = node.host.calls.at(-1)?.endsWith("/v1/health") === true;
      if (isAsking && node.env().good === "B") node.host.dieAt(1);
    };
    await Object.assign(node, { dies: "process" }).upgrade(NEXT_K0S_MINOR_RELEASE);
    expect([node.boots, node.violations, node.isK0sUp()]).toEqual([3, [], true]);
    expect(describeOutcome(node)).toStartWith(
      "failed: release 1.1.0 failed its trial boot but cannot be rolled back: health gate B was interrupted",
    );
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, previous: { version: "1.0.0" } });
  });

  test("an etcd controller does not reboot in a loop if it can no longer read its ESP", async () => {
    const node = new TwoSlotMachine({ ...QUICK, kind: "etcd" });
    node.ails = () => {
      if (startedReleaseVersions(node).includes("1.1.0")) node.host.programs.set("mount", () => ({ exitCode: 32 }));
      return {};
    };
    await node.upgrade(NEXT_K0S_MINOR_RELEASE);
    expect([node.boots, node.violations, node.isK0sUp()]).toEqual([2, [], true]);
  });
});

describe("a worker that reaches no controller during its trial", () => {
  test("keeps the release staged but removes it from the boot menu, which would start it unsupervised", async () => {
    const node = Object.assign(new TwoSlotMachine({ ...QUICK, kind: "worker" }), {
      ails: onTrial({ hasController: false }),
    });
    await node.upgrade(NEW_RELEASE);
    expect(await statusOf(node)).toMatchObject({ target: { state: "staged" }, failed: [] });
    expect(node.env().state.B).toBe("fail");
    node.ails = () => ({});
    await node.start();
    expect(node.running).toEqual(NEW_RELEASE);
  });

  test("blames the release if only its dead kubelet keeps the node-local load balancer from running", async () => {
    const node = new TwoSlotMachine({ ...QUICK, kind: "worker" });
    node.ails = onTrial({ hasKubelet: false, hasLocalBalancer: true });
    await node.upgrade(NEW_RELEASE);
    expect((await statusOf(node)).failed).toHaveLength(1);
  });
});

describe("rolling back a failed trial", () => {
  const lateDisk = (
    release: ReleaseMetadata,
    sinceMs: number,
    node: TwoSlotMachine,
  ): Partial<SimulatedNodeConditions> =>
    release === OLD_RELEASE ? { isMounted: node.boots < 3 || sinceMs > 300_000 } : { isReady: false };

  test("waits for a data disk with k0s held, and sets aside what the newer k0s wrote", async () => {
    const node = new TwoSlotMachine(QUICK);
    node.ails = (release, sinceMs) => lateDisk(release, sinceMs, node);
    await node.upgrade(NEXT_K0S_MINOR_RELEASE);
    expect(node.k0sStarts.at(-1)).toMatchObject({ files: node.k0sStarts[0]?.files, atMs: 301_000 });
    expect([node.host.text(TWO_SLOT_DATASTORE_PATH), node.host.text("/var/lib/k0s/db.failed-trial/state.db")]).toEqual([
      "36",
      "37",
    ]);
    expect(describeOutcome(node)).toContain("moved to /var/lib/k0s/db.failed-trial");
  });

  test("releases the k0s hold even if the daemon dies while waiting", async () => {
    const node = Object.assign(new TwoSlotMachine(QUICK), { dies: "process" });
    node.ails = (release, sinceMs) => lateDisk(release, sinceMs, node);
    dieAfter(node, "files.", () => node.boots === 3 && node.host.clock.monotonicMs() > 300_000);
    await node.upgrade(NEW_RELEASE);
    expect([node.onCall, node.host.text(k0sStartBlockerPath("/run/corium")), node.isK0sUp()]).toEqual([
      undefined,
      undefined,
      true,
    ]);
  });

  test("starts k0s on the restored files even while the ESP cannot be written", async () => {
    const node = new TwoSlotMachine(QUICK);
    const dd = node.disks.programs()["dd"] ?? (() => "");
    const isStuck = () => node.boots === 3 && node.host.clock.monotonicMs() < 300_000;
    node.host.programs.set("dd", (...args) => (isStuck() ? { exitCode: 1 } : dd(...args)));
    await Object.assign(node, { ails: onTrial({ isReady: false }) }).upgrade(NEW_RELEASE);
    expect([node.k0sStarts.at(-1)?.atMs, node.last()?.phase]).toEqual([1_000, "rolled-back"]);
  });

  test("completes even if the snapshot is missing", async () => {
    const node = new TwoSlotMachine(QUICK);
    node.ails = (release) => {
      if (node.boots === 3)
        for (const path of node.host.paths("/var/lib/corium/state/snapshots/")) node.host.drop(path);
      return { isReady: release === OLD_RELEASE };
    };
    await node.upgrade(NEXT_K0S_MINOR_RELEASE);
    expect([node.last()?.phase, node.isK0sUp(), node.violations]).toEqual(["rolled-back", true, []]);
  });

  test("ends the operation if the slot could not be armed because the ESP was temporarily unavailable", async () => {
    const node = new TwoSlotMachine(QUICK);
    await node.stage(NEW_RELEASE);
    const mount = node.disks.programs()["mount"] ?? (() => "");
    const isEspUnavailable = () =>
      node.state.meta.get("trial") !== undefined && node.host.clock.monotonicMs() < 100_000;
    node.host.programs.set("mount", (...args) => (isEspUnavailable() ? { exitCode: 32 } : mount(...args)));
    await node.start();
    expect(describeOutcome(node)).toStartWith(
      "failed: the trial boot of release 1.1.0 did not start: failed to mount the EFI system partition",
    );
  });
});

describe("snapshots", () => {
  test("a retry reuses the same snapshot, and the newest three are kept", async () => {
    const node = Object.assign(new TwoSlotMachine(QUICK), { ails: onTrial({ apiRestarts: 5 }) });
    const tried = async () => (
      await node.upgrade(NEW_RELEASE, { retryFailed: true }),
      (await statusOf(node)).snapshots
    );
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

  test("no snapshot is taken and the node does not reboot while the data disk is unmounted", async () => {
    const node = new TwoSlotMachine(QUICK);
    await node.stage(NEW_RELEASE);
    Object.assign(node, { ails: () => ({ isMounted: false }) }).show();
    await node.start();
    expect([describeOutcome(node), node.boots]).toEqual([expect.stringContaining("/var/lib/k0s is not mounted"), 1]);
  });

  test("no slot is armed if there is no space for a snapshot", async () => {
    const node = new TwoSlotMachine(QUICK);
    await node.stage(NEW_RELEASE);
    await Object.assign(node, { freeBytes: 1024 }).start();
    expect([describeOutcome(node), node.boots]).toEqual([
      expect.stringContaining("not enough space for the pre-upgrade snapshot"),
      1,
    ]);
  });
});

describe("returning to the previous release later", () => {
  async function upgraded(
    release = NEW_RELEASE,
    kind: "sqlite" | "etcd" | "worker" = "sqlite",
  ): Promise<TwoSlotMachine> {
    const node = new TwoSlotMachine({ ...QUICK, kind });
    await node.upgrade(release);
    return node;
  }

  test("a rollback is a trial boot, and marks the release it leaves as failed", async () => {
    const node = await upgraded();
    await node.start("rollback");
    expect([node.running, node.env().good, node.last()?.phase]).toEqual([OLD_RELEASE, "A", "succeeded"]);
    expect((await node.stage(NEW_RELEASE))?.message).toContain("it was replaced by a rollback");
  });

  test("a downgrade marks the release it leaves as failed, so the timer does not undo it", async () => {
    const node = await upgraded();
    await node.stage(sampleRelease("1.0.5"), { allowDowngrade: true });
    await node.start();
    expect((await node.stage(NEW_RELEASE))?.message).toContain("it was replaced by a downgrade");
  });

  test("the previous release is still available after a power loss during a rollback", async () => {
    const node = await upgraded();
    dieAfter(node, "http", () => node.running === OLD_RELEASE);
    await node.start("rollback");
    expect([node.running, node.last()?.phase]).toEqual([NEW_RELEASE, "rolled-back"]);
    await node.start("rollback");
    expect(node.running).toEqual(OLD_RELEASE);
  });

  test("a slot chosen in the boot menu is not overwritten by staging, and a rollback makes it permanent", async () => {
    const node = await upgraded();
    await node.boot("A");
    expect((await node.stage(sampleRelease("1.2.0")))?.code).toBe("not-good-slot");
    await node.start("rollback");
    expect([node.running, node.env().good]).toEqual([OLD_RELEASE, "A"]);
  });

  test("the status distinguishes the release chosen in the boot menu from the default one", async () => {
    const node = await upgraded();
    await node.boot("A");
    const { running, kept, previous } = await statusOf(node);
    expect([running.version, kept?.version, previous]).toEqual(["1.0.0", "1.1.0", undefined]);
    await node.boot();
    expect(await statusOf(node)).toMatchObject({ running: { version: "1.1.0" }, previous: { version: "1.0.0" } });
    expect(await statusOf(node)).not.toHaveProperty("kept");
  });

  test("a renewal with the previous release is not mistaken for a boot from the menu", async () => {
    const node = await upgraded();
    node.disks.putBootEnv("vda", createInitialBootEnv(MIRROR_INSTALLATION_ID));
    await node.boot();
    const { running, kept, previous } = await statusOf(node);
    expect([running.version, kept, previous]).toEqual(["1.0.0", undefined, undefined]);
  });

  test("the operation ends if the daemon dies before the reboot in a slot chosen from the menu", async () => {
    const node = Object.assign(await upgraded(), { dies: "process" });
    await node.boot("A");
    dieAfter(node, "exec dd");
    await node.start("rollback");
    expect([describeOutcome(node), node.env().try]).toEqual([
      expect.stringContaining("the trial boot of release 1.0.0 did not start"),
      undefined,
    ]);
  });

  test.each([
    ["sqlite", "k0s-older"],
    ["etcd", "k0s-older"],
    ["worker", undefined],
  ] as const)("a rollback across a k0s minor version on %s gives the error code %s", async (kind, code) => {
    expect((await (await upgraded(NEXT_K0S_MINOR_RELEASE, kind)).start("rollback"))?.code).toBe(code);
  });

  test.each([
    ["sqlite", false],
    ["etcd", false],
    ["worker", true],
  ] as const)(
    "an older k0s chosen in the boot menu never opens the newer datastore: %s",
    async (kind, isK0sExpected) => {
      const node = await upgraded(NEXT_K0S_MINOR_RELEASE, kind);
      await node.boot("A");
      expect([node.isK0sUp(), node.violations]).toEqual([isK0sExpected, []]);
      expect(node.host.text(k0sStartBlockerPath("/run/corium"))).toEqual(
        isK0sExpected
          ? undefined
          : expect.stringMatching(/refusing to start k0s .* on a datastore .*; boot the newer release/),
      );
      await node.boot();
      expect([node.running, node.isK0sUp()]).toEqual([NEXT_K0S_MINOR_RELEASE, true]);
    },
  );

  test("an upgrade or rollback is refused if there is no release to start", async () => {
    const node = new TwoSlotMachine();
    expect([(await node.start())?.code, (await node.start("rollback"))?.code]).toEqual(["not-staged", "no-previous"]);
    await node.stage(NEW_RELEASE);
    expect((await node.start("rollback"))?.code).toBe("no-previous");
  });
});

test.each([
  ["sqlite", true],
  ["etcd", false],
] as const)(
  "a renewal with an older k0s during a trial never gives it the newer %s datastore",
  async (kind, isK0sExpected) => {
    const node = new TwoSlotMachine({ ...QUICK, kind });
    const renewed = sampleRelease("1.0.1");
    node.onCall = () => {
      if (!startedReleaseVersions(node).includes("1.1.0")) return;
      node.onCall = undefined;
      node.host.dieAt(1);
      node.disks.putSlot("A", renewed, `\nroothash=${renewed.digest}\n`);
      node.disks.putBootEnv("vda", createInitialBootEnv(MIRROR_INSTALLATION_ID));
    };
    await node.upgrade(NEXT_K0S_MINOR_RELEASE);
    expect(node.state.operations.list().map(({ failureReason }) => failureReason)).toContain(
      "the OS was renewed from boot media before the trial boot had finished",
    );
    expect([node.running, node.isK0sUp(), node.violations]).toEqual([renewed, isK0sExpected, []]);
    await node.upgrade(NEXT_K0S_MINOR_RELEASE);
    expect([node.running, node.isK0sUp()]).toEqual([NEXT_K0S_MINOR_RELEASE, true]);
  },
);

test("a mirrored system writes its arrays and both ESPs on upgrade and on rollback", async () => {
  const node = new TwoSlotMachine({ ...QUICK, isMirrored: true });
  await node.stage(NEW_RELEASE);
  expect(node.host.node("/run/corium/slots/root-b")?.target).toBe("/dev/md6");
  await node.start();
  expect([...node.disks.esps.values()].map(({ good }) => good)).toEqual(["B", "B"]);
  await Object.assign(node, { ails: () => ({ panics: node.running.version === "1.2.0" }) }).upgrade(
    sampleRelease("1.2.0"),
  );
  expect([node.running, ...[...node.disks.esps.values()].map(({ state }) => state.A)]).toEqual([
    NEW_RELEASE,
    "fail",
    "fail",
  ]);
});
