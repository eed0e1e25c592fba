import { expect, setDefaultTimeout, test } from "bun:test";
import { cutPieces } from "../../lib/bundle/pieces.ts";
import { beginRun } from "../../state/runner.ts";
import { bundleOf, SLOT_BYTES } from "../../test/support/two-slots-tools.ts";
import { ASKING, NEW, NEXT_MINOR, OLD, releaseOf, TwoSlots } from "../../test/support/two-slots.ts";
import { INBOX } from "./inbox.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const serializeWrittenState = ({ disks, state }: TwoSlots): string =>
  JSON.stringify([disks.slots, [...disks.esps], state.meta.get("releases"), state.operations.list().length]);

/** This node has a previous release in its other slot, which a faulty refusal could destroy. */
const upgraded = new TwoSlots({ leastSleepMs: 60_000 });
await upgraded.upgrade(NEW);
const laterRelease = (overrides: Parameters<typeof releaseOf>[1]) => releaseOf("1.2.0", overrides);

test.each([
  ["truncated", bundleOf(laterRelease({})).subarray(0, -20)],
  ["damaged", bundleOf(laterRelease({}), {}, "paylobd")],
  ["architecture", laterRelease({ architecture: "arm64" })],
  ["compatible", laterRelease({ compatible: "corium-development-amd64" })],
  ["already-running", NEW],
  ["older", OLD],
  ["too-old", laterRelease({ minFrom: "1.1.1" })],
  ["k0s-minor", laterRelease({ k0sVersion: NEXT_MINOR.k0sVersion })],
  ["k0s-leap", laterRelease({ k0sVersion: "v1.38.0+k0s.0" })],
  ["k0s-older", laterRelease({ k0sVersion: "v1.35.9+k0s.0" })],
  ["no-room", laterRelease({ rootBytes: SLOT_BYTES + 1 })],
  ["no-room", laterRelease({ bootBytes: SLOT_BYTES + 1 })],
  [
    "document",
    bundleOf(laterRelease({}), { type: "object", properties: { role: { type: "string", enum: ["worker"] } } }),
  ],
])("refuses a bundle with the code %s and writes nothing", async (code, bundle) => {
  const before = serializeWrittenState(upgraded);
  expect((await upgraded.stage(bundle))?.code).toBe(code);
  expect(serializeWrittenState(upgraded)).toBe(before);
});

test("a dry run reports which release would be overwritten and writes nothing", async () => {
  await upgraded.stage(NEXT_MINOR);
  const before = serializeWrittenState(upgraded);
  const result = await upgraded.service().stage({ ...ASKING, kubernetes: true, isDryRun: true });
  expect(result).toMatchObject({
    value: { plan: { k0s: "minor", oneWay: [expect.stringContaining("1.0.0"), expect.anything()] } },
  });
  expect(serializeWrittenState(upgraded)).toBe(before);
});

test("refuses an upload before accepting any data if /var is full or an operation is running", async () => {
  const node = Object.assign(new TwoSlots(), { freeBytes: 256 * 1024 * 1024 });
  expect((await node.stage(NEW))?.code).toBe("no-room");
  beginRun(node.ports(), "disk-replace", ASKING.requester);
  expect([(await node.stage(NEW))?.code, (await node.start())?.code]).toEqual(["busy", "busy"]);
  expect(node.host.node(INBOX)).toBeUndefined();
});

test("deletes a partly received stream when the disk is full", async () => {
  const node = new TwoSlots();
  await node.service().receive(0, new Uint8Array(9), true);
  node.freeBytes = 0;
  expect(await node.service().receive(9, new Uint8Array(9), true)).toMatchObject({ error: { code: "no-room" } });
  expect(node.host.node(INBOX)).toBeUndefined();
});

test("refuses bytes beyond the offered size, and does not request data again after an interruption", async () => {
  const [service, bundle] = [new TwoSlots().service(), Buffer.alloc(600 * 1024, "bundle")];
  await service.offer(cutPieces(bundle, true));
  expect(await service.receive(bundle.length, Buffer.of(1))).toMatchObject({ error: { code: "not-offered" } });
  await service.receive(0, bundle.subarray(0, 300 * 1024));
  expect(await service.offer(cutPieces(bundle, true))).toEqual({ ok: true, value: [[256 * 1024, 344 * 1024]] });
});

test("stages a release again if its slot has lost its content", async () => {
  const node = new TwoSlots({ leastSleepMs: 60_000 });
  await node.stage(NEW);
  await node.stage(NEW);
  expect(node.state.operations.list()).toHaveLength(1);
  node.disks.slots.B = {};
  expect((await node.start())?.code).toBe("slot-changed");
  await node.upgrade(NEW);
  expect(node.running).toEqual(NEW);
});
