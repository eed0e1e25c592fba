import { expect, setDefaultTimeout, test } from "bun:test";
import { cutPieces } from "../../lib/bundle/pieces.ts";
import { beginRun } from "../../state/runner.ts";
import { bundleOf, SLOT_BYTES } from "../../test/support/two-slots-tools.ts";
import { ASKING, NEW, NEXT_MINOR, OLD, releaseOf, TwoSlots } from "../../test/support/two-slots.ts";
import { INBOX } from "./inbox.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const written = ({ disks, state }: TwoSlots): string =>
  JSON.stringify([disks.slots, [...disks.esps], state.meta.get("releases"), state.operations.list().length]);

/** With a previous release, which is what a refusal could lose. */
const upgraded = new TwoSlots({ leastSleepMs: 60_000 });
await upgraded.upgrade(NEW);
const later = (more: Parameters<typeof releaseOf>[1]) => releaseOf("1.2.0", more);

test.each([
  ["truncated", bundleOf(later({})).subarray(0, -20)],
  ["damaged", bundleOf(later({}), {}, "paylobd")],
  ["architecture", later({ architecture: "arm64" })],
  ["compatible", later({ compatible: "corium-development-amd64" })],
  ["already-running", NEW],
  ["older", OLD],
  ["too-old", later({ minFrom: "1.1.1" })],
  ["k0s-minor", later({ k0sVersion: NEXT_MINOR.k0sVersion })],
  ["k0s-leap", later({ k0sVersion: "v1.38.0+k0s.0" })],
  ["k0s-older", later({ k0sVersion: "v1.35.9+k0s.0" })],
  ["no-room", later({ rootBytes: SLOT_BYTES + 1 })],
  ["no-room", later({ bootBytes: SLOT_BYTES + 1 })],
  ["document", bundleOf(later({}), { type: "object", properties: { role: { type: "string", enum: ["worker"] } } })],
])("%s is refused, and nothing is written", async (code, bundle) => {
  const before = written(upgraded);
  expect((await upgraded.stage(bundle))?.code).toBe(code);
  expect(written(upgraded)).toBe(before);
});

test("a dry run says what is written over, and writes nothing", async () => {
  await upgraded.stage(NEXT_MINOR);
  const before = written(upgraded);
  const answer = await upgraded.service().stage({ ...ASKING, kubernetes: true, isDryRun: true });
  expect(answer).toMatchObject({
    value: { plan: { k0s: "minor", oneWay: [expect.stringContaining("1.0.0"), expect.anything()] } },
  });
  expect(written(upgraded)).toBe(before);
});

test("a full /var, and an operation under way, are refused before a byte is taken", async () => {
  const node = Object.assign(new TwoSlots(), { freeBytes: 256 * 1024 * 1024 });
  expect((await node.stage(NEW))?.code).toBe("no-room");
  beginRun(node.ports(), "disk-replace", ASKING.requester);
  expect([(await node.stage(NEW))?.code, (await node.start())?.code]).toEqual(["busy", "busy"]);
  expect(node.host.node(INBOX)).toBeUndefined();
});

test("a stream that found no room kept what it had taken", async () => {
  const node = new TwoSlots();
  await node.service().receive(0, new Uint8Array(9), true);
  node.freeBytes = 0;
  expect(await node.service().receive(9, new Uint8Array(9), true)).toMatchObject({ error: { code: "no-room" } });
  expect(node.host.node(INBOX)).toBeUndefined();
});

test("bytes beyond what was offered are refused, and what came before a cut is not asked for again", async () => {
  const [service, bundle] = [new TwoSlots().service(), Buffer.alloc(600 * 1024, "bundle")];
  await service.offer(cutPieces(bundle, true));
  expect(await service.receive(bundle.length, Buffer.of(1))).toMatchObject({ error: { code: "not-offered" } });
  await service.receive(0, bundle.subarray(0, 300 * 1024));
  expect(await service.offer(cutPieces(bundle, true))).toEqual({ ok: true, value: [[256 * 1024, 344 * 1024]] });
});

test("a staged slot that had lost its content could not be staged again", async () => {
  const node = new TwoSlots({ leastSleepMs: 60_000 });
  await node.stage(NEW);
  await node.stage(NEW);
  expect(node.state.operations.list()).toHaveLength(1);
  node.disks.slots.B = {};
  expect((await node.start())?.code).toBe("slot-changed");
  await node.upgrade(NEW);
  expect(node.running).toEqual(NEW);
});
