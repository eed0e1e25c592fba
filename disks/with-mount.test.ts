import { expect, test } from "bun:test";
import { removeArrayMapping } from "../lib/block/array-mapping.ts";
import { fail } from "../lib/core/app-error.ts";
import { ok } from "../lib/core/result.ts";
import { SimulatedBlockLayer } from "../test/support/fake-disks/block-layer.ts";
import { createDiskPrograms } from "../test/support/fake-disks/programs.ts";
import { publishDevices } from "../test/support/fake-disks/publish.ts";
import { VolatileDisk } from "../test/support/fake-disks/volatile-disk.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import { removeTemporaryMappings, withTemporaryMount } from "./with-mount.ts";

const uuid = "557c5b94:881be2de:bc5f369b:49d8761f";
const ARRAY = "/dev/md127";

function createArray(programs = {}) {
  const superblock = { uuid, name: "any:data", level: "raid1", role: 0, devices: 1 };
  const machine = new SimulatedBlockLayer([new VolatileDisk("A", 2 ** 29, { "0:md": superblock })]);
  machine.assemble(uuid)?.device.putFilesystem({ type: "ext4" });
  const host = fakeHost({ programs: { ...createDiskPrograms(machine), ...programs } });
  publishDevices(machine, host);
  const readSource = () =>
    withTemporaryMount(host, ARRAY, "ext4", "rw", async () => ok(machine.mounts[0]?.device.type));
  const dieWhileMounted = () =>
    withTemporaryMount(host, ARRAY, "ext4", "rw", () => Promise.reject(new Error("killed"))).catch(() => undefined);
  return {
    host,
    readSource,
    dieWhileMounted,
    isFree: () => machine.arrays.every(({ device }) => !machine.isBusy(device)),
  };
}

test("writes to an array through a mapping, and frees the array afterwards", async () => {
  const { readSource, isFree } = createArray();
  expect([await readSource(), isFree()]).toEqual([ok("dm"), true]);
});

test.each(["ext4", "vfat"] as const)("frees the array when the work or the mount fails (%s)", async (type) => {
  const { host, isFree } = createArray();
  const result = await withTemporaryMount(host, ARRAY, type, "rw", async () => fail("tool", "no space left"));
  expect([result.ok, isFree()]).toEqual([false, true]);
});

test("does not mount an array that cannot be mapped", async () => {
  const { readSource } = createArray({ dmsetup: () => ({ exitCode: 1, stderr: "unknown target type\n" }) });
  expect(await readSource()).toMatchObject({ error: { code: "array-mapping", details: ["unknown target type"] } });
});

test("replaces the mount and the mapping of a process that died", async () => {
  const { readSource, dieWhileMounted, isFree } = createArray();
  await dieWhileMounted();
  expect([isFree(), await readSource(), isFree()]).toEqual([false, ok("dm"), true]);
});

test("removes a leftover mapping only once it is unmounted", async () => {
  const { host, dieWhileMounted, isFree } = createArray();
  await dieWhileMounted();
  expect((await removeArrayMapping(host, ARRAY)).ok).toBe(false);
  await host.exec({ argv: ["umount", "/run/corium/install/md127"] });
  await removeTemporaryMappings(host);
  expect(isFree()).toBe(true);
});

test("leaves an array's other holders alone", async () => {
  const { host } = createArray({ dmsetup: () => ({ exitCode: 1 }) });
  host.put("/sys/class/block/md127/holders/dm-3", "");
  host.put("/sys/class/block/dm-3/dm/name", "corium-luks-vault\n");
  expect(await removeArrayMapping(host, ARRAY)).toEqual(ok(undefined));
});
