import { expect, test } from "bun:test";
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { findSlotDevices } from "./slots.ts";

const ROOT = { path: "/dev/mapper/corium-root", type: "crypt" };

/**
 * Creates a clone of one installed disk, with the same labels and UUIDs. `rootPartitionNumber` selects the partition
 * that holds the running root.
 */
const disk = (name: string, rootPartitionNumber?: number) => ({
  path: `/dev/${name}`,
  type: "disk",
  children: SYSTEM_PARTITIONS.map(({ number, name: partlabel }) => ({
    path: `/dev/${name}${number}`,
    type: "part",
    partn: number,
    partlabel,
    partuuid: `uuid-${number}`,
    children: number === rootPartitionNumber ? [ROOT] : [],
  })),
});

const slotsAmong = (...blockdevices: readonly object[]) =>
  findSlotDevices({
    host: fakeHost({ programs: { lsblk: () => JSON.stringify({ blockdevices }) } }),
    boot: { mode: "disk" },
  });

test("finds the slots on the running disk even if a clone is listed first", async () => {
  expect(await slotsAmong(disk("sda"), disk("sdb", 5))).toMatchObject({
    value: { B: { root: { path: "/dev/sdb6" }, boot: { path: "/dev/sdb4" } } },
  });
});

test("fails instead of guessing if no disk holds the running root", async () => {
  expect(await slotsAmong(disk("sda"))).toMatchObject({ error: { code: "no-slot" } });
});
