import { expect, test } from "bun:test";
import { PARTITIONS } from "../../boot/layout.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { findSlots } from "./slots.ts";

const ROOT = { path: "/dev/mapper/corium-root", type: "crypt" };

/** Copies of one installed disk: the same names and UUIDs. `runs`: the number of the partition that carries the root. */
const disk = (name: string, runs?: number) => ({
  path: `/dev/${name}`,
  type: "disk",
  children: PARTITIONS.map(({ number, name: partlabel }) => ({
    path: `/dev/${name}${number}`,
    type: "part",
    partn: number,
    partlabel,
    partuuid: `uuid-${number}`,
    children: number === runs ? [ROOT] : [],
  })),
});

const slotsAmong = (...blockdevices: readonly object[]) =>
  findSlots({
    host: fakeHost({ programs: { lsblk: () => JSON.stringify({ blockdevices }) } }),
    boot: { mode: "disk" },
  });

test("the slots are those of the disk that runs, though a copy of it comes first", async () => {
  expect(await slotsAmong(disk("sda"), disk("sdb", 5))).toMatchObject({
    value: { B: { root: { path: "/dev/sdb6" }, boot: { path: "/dev/sdb4" } } },
  });
});

test("where no disk carries the running root, none is guessed", async () => {
  expect(await slotsAmong(disk("sda"))).toMatchObject({ error: { code: "no-slot" } });
});
