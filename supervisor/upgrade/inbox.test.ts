import { expect, setDefaultTimeout, test } from "bun:test";
import { createHash } from "node:crypto";
import { computeChunkDigests, buildChunkListTrailer, MAX_CHUNK_BYTES } from "../../lib/bundle/chunks.ts";
import type { RandomAccessFileIo } from "../../lib/core/ports.ts";
import { buildFakeUpgradeBundle } from "../../test/support/two-slots-tools.ts";
import { LOCAL_UPGRADE_REQUEST, NEW_RELEASE, OLD_RELEASE, TwoSlotMachine } from "../../test/support/two-slots.ts";
import { INCOMING_BUNDLE_PATH } from "./inbox.ts";
import { createUpgradeService } from "./service.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const noise = (seed: string, outputLength: number): Buffer =>
  createHash("shake128", { outputLength }).update(seed).digest();
const [SQUASHFS, KERNEL] = [noise("root", 3_000_001), noise("kernel", 2_000_000)];
const BUNDLE = Buffer.concat([noise("head", 96), KERNEL, Buffer.alloc(2_000_000), SQUASHFS, noise("signature", 900)]);

/**
 * `send` offers the bundle and uploads the ranges that the node requests. It returns how many bytes were sent and how
 * many were read from the root partition.
 */
function nodeWith(image: Buffer) {
  const node = new TwoSlotMachine();
  const root = node.disks.device("root", "A").path;
  node.running = { ...OLD_RELEASE, hashOffsetBytes: image.length };
  node.show();
  node.host.put(root, image);
  node.host.put("/dev/zero", Buffer.alloc(MAX_CHUNK_BYTES));
  node.disks.device("boot", "A").putFile("vmlinuz", KERNEL.toString("latin1"));
  const ports = node.ports();
  const send = async () => {
    let [readBytes, sentBytes] = [0, 0];
    const readAt: RandomAccessFileIo["readAt"] = (path, offset, length) => {
      if (path === root) readBytes += length;
      return ports.host.large.readAt(path, offset, length);
    };
    const service = createUpgradeService({ ...ports, host: { ...ports.host, large: { ...ports.host.large, readAt } } });
    const missing = await service.offer(computeChunkDigests(BUNDLE, true));
    for (const [offset, length] of missing.ok ? missing.value : []) {
      await service.receive(offset, BUNDLE.subarray(offset, offset + length));
      sentBytes += length;
    }
    return {
      isWhole: BUNDLE.equals(node.host.node(INCOMING_BUNDLE_PATH)?.content ?? Buffer.of()),
      readBytes,
      sentBytes,
    };
  };
  return { send };
}

const listed = (): Buffer => Buffer.concat([SQUASHFS, buildChunkListTrailer(SQUASHFS)]);

test("reads an image with a chunk list only once, and does not upload the kernel or zeros", async () => {
  expect(listed().length % 4096).toBe(0);
  const { isWhole, readBytes, sentBytes } = await nodeWith(listed()).send();
  expect(isWhole).toBe(true);
  expect(readBytes).toBeLessThan(listed().length);
  expect(sentBytes).toBeLessThan(1_000_000);
});

test("scans an image that has no chunk list", async () => {
  const { isWhole, sentBytes } = await nodeWith(SQUASHFS).send();
  expect([isWhole, sentBytes < 1_000_000]).toEqual([true, true]);
});

test.each([1, 2_000_000])(
  "uploads %d corrupted bytes that the chunk list missed on the second offer",
  async (length) => {
    const { send } = nodeWith(listed().fill(0xff, 500_000, 500_000 + length));
    expect((await send()).isWhole).toBe(false);
    const { isWhole, sentBytes } = await send();
    expect([isWhole, sentBytes < length + 2 * MAX_CHUNK_BYTES]).toEqual([true, true]);
  },
);

test("verifies a bundle once for both its dry run and its staging, and again after any write", async () => {
  const node = new TwoSlotMachine();
  const [service, bundle] = [node.service(), buildFakeUpgradeBundle(NEW_RELEASE)];
  const stage = async (isDryRun: boolean) => {
    const started = await service.stage({ ...LOCAL_UPGRADE_REQUEST, isDryRun });
    if (started.ok) await started.value.ended;
    return started.ok ? "taken" : started.error.code;
  };
  const checks = (): number => node.host.calls.filter((call) => /^exec veritysetup.*raucb/.test(call)).length;
  await service.receive(0, bundle, true);
  expect(await stage(true)).toBe("taken");
  await service.offer(computeChunkDigests(bundle, true));
  expect([await stage(false), checks()]).toEqual(["taken", 1]);
  await service.receive(bundle.indexOf("\npayload") + 1, Buffer.from("q"));
  expect(await stage(false)).toBe("damaged");
  await service.receive(0, bundle);
  expect(await stage(true)).toBe("taken");
  await node.host.clock.sleep(1);
  await node.service().receive(bundle.indexOf("\npayload") + 1, Buffer.from("q"));
  expect(await stage(false)).toBe("damaged");
});
