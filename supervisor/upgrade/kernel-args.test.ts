import { expect, setDefaultTimeout, test } from "bun:test";
import {
  LOCAL_UPGRADE_REQUEST,
  NEW_RELEASE,
  sampleRelease,
  TwoSlotMachine,
  type TwoSlotMachineOptions,
} from "../../test/support/two-slots.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const LATER_RELEASE = sampleRelease("1.2.0");
const INSTALLER_ARGS = "console=ttyS1";
const WITH_ASPM_OFF = `${INSTALLER_ARGS} corium.document-args pcie_aspm=off`;

/** Creates a node that runs release 1.1.0 in slot B, with 1.0.0 in slot A, and whose document sets these arguments. */
async function createNode(args: readonly string[], options: TwoSlotMachineOptions = {}): Promise<TwoSlotMachine> {
  const node = new TwoSlotMachine({ leastSleepMs: 60_000, ...options });
  await node.upgrade(NEW_RELEASE);
  node.applyKernelArgs(args);
  return node;
}

async function statusOf(node: TwoSlotMachine) {
  const status = await node.service().status();
  if (!status.ok) throw new Error(status.error.message);
  return status.value;
}

async function planOf(node: TwoSlotMachine, verb: "kernelArgs" | "rollback" = "kernelArgs") {
  const started = await node.service()[verb]({ ...LOCAL_UPGRADE_REQUEST, isDryRun: true });
  return started.ok ? started.value.plan : undefined;
}

test.each([{}, { isMirrored: true }, { kind: "etcd" }, { kind: "worker" }] as const)(
  "a good argument stays over a reboot and an upgrade, and can be removed again (%j)",
  async (options) => {
    const node = await createNode(["pcie_aspm=off"], options);
    expect(await node.start("kernelArgs")).toBeUndefined();
    expect(node.last()?.phase).toBe("succeeded");
    await node.boot();
    expect([node.disks.booted, node.disks.bootedArgs(), node.running]).toEqual(["A", WITH_ASPM_OFF, NEW_RELEASE]);
    expect((await statusOf(node)).kernelArgs).toEqual({ running: [INSTALLER_ARGS, "pcie_aspm=off"] });
    expect((await node.start("kernelArgs"))?.code).toBe("already-running");
    await node.upgrade(LATER_RELEASE);
    expect([node.disks.bootedArgs(), node.running]).toEqual([WITH_ASPM_OFF, LATER_RELEASE]);
    node.applyKernelArgs([]);
    await node.start("kernelArgs");
    expect([node.disks.bootedArgs(), node.running, node.violations]).toEqual([INSTALLER_ARGS, LATER_RELEASE, []]);
  },
);

test("the health gates accept the removal of an installer argument", async () => {
  const node = await createNode(["-console"]);
  expect((await planOf(node))?.effects).toContain("kernel arguments removed: console=ttyS1");
  await node.start("kernelArgs");
  expect([node.last()?.phase, node.disks.bootedArgs()]).toEqual(["succeeded", ""]);
});

test("neither a reboot nor an upgrade puts pending arguments into effect", async () => {
  const node = await createNode(["pcie_aspm=off"]);
  await node.boot();
  await node.upgrade(LATER_RELEASE);
  expect((await statusOf(node)).kernelArgs).toEqual({
    running: [INSTALLER_ARGS],
    pending: [INSTALLER_ARGS, "pcie_aspm=off"],
  });
});

test.each([
  [{ panics: true }, "the node did not boot far enough to start Corium"],
  [{ hasRoute: false }, "there is no default route"],
  [{ isReady: false }, "health gate B timed out"],
])("an argument that causes %j rolls back, and the release is not blamed", async (fault, reason) => {
  const node = await createNode(["bad"]);
  node.ails = () => (node.disks.bootedArgs().includes("bad") ? fault : {});
  await node.start("kernelArgs");
  expect([node.disks.booted, node.env().state.A, node.isK0sUp()]).toEqual(["B", "fail", true]);
  expect(node.last()).toMatchObject({
    phase: "rolled-back",
    failureReason: expect.stringContaining("rolled back to the previous kernel arguments"),
  });
  const { failed, previous, target, kernelArgs } = await statusOf(node);
  expect([failed, previous, target]).toEqual([[], undefined, undefined]);
  expect(kernelArgs).toEqual({
    running: [INSTALLER_ARGS],
    pending: [INSTALLER_ARGS, "bad"],
    failure: { at: expect.any(String), reason: expect.stringContaining(reason) },
  });
  expect((await planOf(node))?.effects.join()).toContain("these arguments failed an earlier trial boot");
  node.applyKernelArgs(["good"]);
  expect((await statusOf(node)).kernelArgs?.failure).toBeUndefined();
});

test("the plan names what the trial overwrites, and a dry run writes nothing", async () => {
  const node = await createNode(["pcie_aspm=off"]);
  const slots = JSON.stringify(node.disks.slots);
  expect(await planOf(node)).toMatchObject({
    effects: ["kernel arguments added: pcie_aspm=off", expect.stringContaining("the machine reboots")],
    oneWay: ["the previous release, 1.0.0, is overwritten"],
  });
  expect(JSON.stringify(node.disks.slots)).toBe(slots);
  await node.stage(LATER_RELEASE);
  expect((await planOf(node))?.oneWay).toEqual(["the staged release, 1.2.0, is overwritten"]);
  await node.start("kernelArgs");
  expect([(await statusOf(node)).target, (await node.start())?.code]).toEqual([undefined, "not-staged"]);
  node.applyKernelArgs([]);
  expect((await planOf(node))?.oneWay).toEqual(["the slot with the previous kernel arguments is overwritten"]);
});

test.each([undefined, "B"] as const)(
  "a rollback restores the previous arguments without blaming the release (slot from the boot menu: %p)",
  async (chosen) => {
    const node = await createNode(["console=ttyS2"]);
    await node.start("kernelArgs");
    await node.boot(chosen);
    if (chosen !== undefined) expect((await node.start("kernelArgs"))?.code).toBe("not-good-slot");
    await node.start("rollback");
    expect([node.last()?.phase, node.env().good, node.disks.bootedArgs()]).toEqual(["succeeded", "B", INSTALLER_ARGS]);
    expect(await statusOf(node)).toMatchObject({
      failed: [],
      kernelArgs: { pending: [INSTALLER_ARGS, "console=ttyS2"] },
    });
  },
);

test("refuses arguments that do not fit together with the installer's", async () => {
  const node = await createNode([`a=${"1".repeat(1000)}`]);
  node.ails = () => ({ argument: `b=${"1".repeat(300)}` });
  node.show();
  expect((await node.start("kernelArgs"))?.code).toBe("too-long");
});

test("the gates ask an older release only for the arguments that it knows", async () => {
  const node = await createNode(["pcie_aspm=off"]);
  await node.start("kernelArgs");
  node.ails = (release) => (release === LATER_RELEASE ? { argument: INSTALLER_ARGS } : {});
  await node.upgrade(LATER_RELEASE);
  expect(node.last()?.phase).toBe("succeeded");
});
