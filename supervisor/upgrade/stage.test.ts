import { expect, setDefaultTimeout, test } from "bun:test";
import { computeChunkDigests } from "../../lib/bundle/chunks.ts";
import { beginOperation } from "../../state/runner.ts";
import { FAKE_SLOT_BYTES } from "../../test/support/fake-disks/system-disks.ts";
import { buildFakeUpgradeBundle } from "../../test/support/two-slots-tools.ts";
import {
  LOCAL_UPGRADE_REQUEST,
  NEW_RELEASE,
  NEXT_K0S_MINOR_RELEASE,
  OLD_RELEASE,
  sampleRelease,
  TwoSlotMachine,
} from "../../test/support/two-slots.ts";
import { INCOMING_BUNDLE_PATH } from "./inbox.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const serializeWrittenState = ({ disks, state }: TwoSlotMachine): string =>
  JSON.stringify([disks.slots, [...disks.esps], state.meta.get("releases"), state.operations.list().length]);

/** This node has a previous release in its other slot, which a faulty refusal could destroy. */
const upgraded = new TwoSlotMachine({ leastSleepMs: 60_000 });
await upgraded.upgrade(NEW_RELEASE);
const laterRelease = (overrides: Parameters<typeof sampleRelease>[1]) => sampleRelease("1.2.0", overrides);

test.each([
  ["truncated", buildFakeUpgradeBundle(laterRelease({})).subarray(0, -20)],
  ["damaged", buildFakeUpgradeBundle(laterRelease({}), {}, "paylobd")],
  ["architecture", laterRelease({ architecture: "arm64" })],
  ["compatible", laterRelease({ compatible: "corium-development-amd64" })],
  ["variant", laterRelease({ variant: "gpu" })],
  ["already-running", NEW_RELEASE],
  ["older", OLD_RELEASE],
  ["too-old", laterRelease({ minFrom: "1.1.1" })],
  ["k0s-minor", laterRelease({ k0sVersion: NEXT_K0S_MINOR_RELEASE.k0sVersion })],
  ["k0s-leap", laterRelease({ k0sVersion: "v1.38.0+k0s.0" })],
  ["k0s-older", laterRelease({ k0sVersion: "v1.35.9+k0s.0" })],
  ["no-room", laterRelease({ rootBytes: FAKE_SLOT_BYTES + 1 })],
  ["no-room", laterRelease({ bootBytes: FAKE_SLOT_BYTES + 1 })],
  [
    "document",
    buildFakeUpgradeBundle(laterRelease({}), {
      type: "object",
      properties: { role: { type: "string", enum: ["worker"] } },
    }),
  ],
])("refuses a bundle with the code %s and writes nothing", async (code, bundle) => {
  const before = serializeWrittenState(upgraded);
  expect<string | undefined>((await upgraded.stage(bundle))?.code).toBe(code);
  expect(serializeWrittenState(upgraded)).toBe(before);
});

test("another variant is installed with consent, and the node then refuses the stock image", async () => {
  const node = new TwoSlotMachine({ leastSleepMs: 60_000 });
  expect(await node.upgrade(sampleRelease("1.1.0", { variant: "gpu" }), { changeVariant: true })).toBeUndefined();
  expect(node.running.variant).toBe("gpu");
  expect((await node.stage(laterRelease({})))?.message).toBe(
    "the bundle is the stock variant, but this node runs the gpu variant",
  );
});

test("a dry run reports which release would be overwritten and writes nothing", async () => {
  await upgraded.stage(NEXT_K0S_MINOR_RELEASE);
  const before = serializeWrittenState(upgraded);
  const result = await upgraded.service().stage({ ...LOCAL_UPGRADE_REQUEST, kubernetes: true, isDryRun: true });
  expect(result).toMatchObject({
    value: { plan: { k0s: "minor", oneWay: [expect.stringContaining("1.0.0"), expect.anything()] } },
  });
  expect(serializeWrittenState(upgraded)).toBe(before);
});

test("refuses an upload before accepting any data if /var is full or an operation is running", async () => {
  const node = Object.assign(new TwoSlotMachine(), { freeBytes: 256 * 1024 * 1024 });
  expect((await node.stage(NEW_RELEASE))?.code).toBe("no-room");
  beginOperation(node.ports(), "disk-replace", LOCAL_UPGRADE_REQUEST.requester);
  expect([(await node.stage(NEW_RELEASE))?.code, (await node.start())?.code]).toEqual(["busy", "busy"]);
  expect(node.host.node(INCOMING_BUNDLE_PATH)).toBeUndefined();
});

test("deletes a partly received stream when the disk is full", async () => {
  const node = new TwoSlotMachine();
  await node.service().receive(0, new Uint8Array(9), true);
  node.freeBytes = 0;
  expect(await node.service().receive(9, new Uint8Array(9), true)).toMatchObject({ error: { code: "no-room" } });
  expect(node.host.node(INCOMING_BUNDLE_PATH)).toBeUndefined();
});

test("refuses bytes beyond the offered size, and does not request data again after an interruption", async () => {
  const [service, bundle] = [new TwoSlotMachine().service(), Buffer.alloc(600 * 1024, "bundle")];
  await service.offer(computeChunkDigests(bundle, true));
  expect(await service.receive(bundle.length, Buffer.of(1))).toMatchObject({ error: { code: "not-offered" } });
  await service.receive(0, bundle.subarray(0, 300 * 1024));
  expect(await service.offer(computeChunkDigests(bundle, true))).toEqual({
    ok: true,
    value: [[256 * 1024, 344 * 1024]],
  });
});

test("stages a release again if its slot has lost its content", async () => {
  const node = new TwoSlotMachine({ leastSleepMs: 60_000 });
  await node.stage(NEW_RELEASE);
  await node.stage(NEW_RELEASE);
  expect(node.state.operations.list()).toHaveLength(1);
  node.disks.putSlot("B");
  expect((await node.start())?.code).toBe("slot-changed");
  await node.upgrade(NEW_RELEASE);
  expect(node.running).toEqual(NEW_RELEASE);
});
