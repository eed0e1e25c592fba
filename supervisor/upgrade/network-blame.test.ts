import { expect, setDefaultTimeout, test } from "bun:test";
import { peerControllersFilePath } from "../../k0s/cluster/known-controllers.ts";
import type { SimulatedNodeConditions } from "../../test/support/two-slots-node.ts";
import { NEW_RELEASE, OLD_RELEASE, TwoSlotMachine } from "../../test/support/two-slots.ts";
import { verifyNetworkAfterRollback } from "./network-blame.ts";

/** This timeout only catches hangs. */
setDefaultTimeout(120_000);

type Fault = Partial<SimulatedNodeConditions>;
const NO_LEASE: Fault = { address: undefined, hasRoute: false, nameServer: "" };
const QUICK = { leastSleepMs: 300_000 };

/** Tries the new release with a fault, which the old one then has too or not. Returns true if it is marked as failed. */
async function isBlamedAfterTrial(node: TwoSlotMachine, fault: Fault, { isOutage = false } = {}): Promise<boolean> {
  node.ails = (release) => (release === OLD_RELEASE ? {} : fault);
  await node.upgrade(NEW_RELEASE);
  expect([node.running, node.last()?.phase]).toEqual([OLD_RELEASE, "rolled-back"]);
  node.ails = () => (isOutage ? fault : {});
  await verifyNetworkAfterRollback(node.ports());
  node.ails = () => ({});
  const status = await node.service().status();
  if (!status.ok) throw new Error(status.error.message);
  return status.value.failed.length > 0;
}

test.each<[Fault, string]>([
  [{ address: undefined }, "interface eth0 is down or has no address"],
  [{ address: "192.0.2.99" }, "the address 192.0.2.10 is missing"],
  [{ hasRoute: false }, "there is no default route"],
  [{ nameServer: "" }, "there is no DNS server"],
])("a release that causes %j fails gate A, and is blamed the second time", async (fault, reason) => {
  const node = new TwoSlotMachine(QUICK);
  expect(await isBlamedAfterTrial(node, fault)).toBe(false);
  expect(node.last()?.failureReason).toContain(reason);
  expect(await isBlamedAfterTrial(node, fault)).toBe(true);
  expect(node.k0sStarts.map(({ release }) => release)).not.toContainEqual(NEW_RELEASE);
  expect((await node.stage(NEW_RELEASE))?.code).toBe("failed-before");
});

test("outages that outlast the rollback do not count, also after one that ended during it", async () => {
  const node = new TwoSlotMachine(QUICK);
  for (const isOutage of [true, false, true])
    expect(await isBlamedAfterTrial(node, NO_LEASE, { isOutage })).toBe(false);
  await node.upgrade(NEW_RELEASE);
  expect(node.running).toEqual(NEW_RELEASE);
});

test("a worker whose k0s exits without its controllers is excused once, unless the outage lasts", async () => {
  const node = new TwoSlotMachine({ ...QUICK, kind: "worker" });
  const fault = { hasController: false, k0sLoops: true };
  expect(await isBlamedAfterTrial(node, fault, { isOutage: true })).toBe(false);
  expect(await isBlamedAfterTrial(node, fault)).toBe(false);
  expect(await isBlamedAfterTrial(node, fault)).toBe(true);
});

test.each([
  [false, false],
  [true, true],
])("a controller whose k0s exits, with peers that respond: %p, is blamed: %p", async (hasController, isBlamed) => {
  const node = new TwoSlotMachine(QUICK);
  await node.host.files.write(peerControllersFilePath(node.ports().paths), "192.0.2.11\n192.0.2.12\n", { mode: 0o600 });
  expect(await isBlamedAfterTrial(node, { hasController, k0sLoops: true })).toBe(isBlamed);
});
