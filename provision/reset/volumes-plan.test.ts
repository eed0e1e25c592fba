import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { type VolumesBeforeReset, planVolumesAfterReset } from "./volumes-plan.ts";

const PLAIN = { isWipingDisks: false, isWipingVolumes: false, isFormattingSystem: false, isClone: false };
const VOLUMES: VolumesBeforeReset = {
  directory: { path: "/var/lib/volumes", isOnDataDisk: false },
  listed: ok([{ volume: "pvc-1", namespace: "shop", claim: "db", path: "/var/lib/volumes/pvc-1_shop_db" }]),
  named: [{ path: "/srv/data/files", isOnDataDisk: true }],
  destination: { path: "/srv/data/volumes/shop", isOnDataDisk: true },
};

const listErased = (reset: Partial<typeof PLAIN>, volumes = VOLUMES): readonly string[] =>
  planVolumesAfterReset(volumes, { ...PLAIN, ...reset }).erasedVolumes.map(
    ({ name, obstacle }) => `${name}: ${obstacle ?? "can be copied"}`,
  );

test("lists what each kind of reset erases, and why a copy would not help", () => {
  expect(listErased({})).toEqual([]);
  expect(listErased({ isWipingVolumes: true })).toEqual(["shop/db: can be copied"]);
  expect(listErased({ isFormattingSystem: true })).toEqual(["shop/db: can be copied"]);
  expect(listErased({ isWipingDisks: true })).toEqual([
    "/srv/data/files: the reset also erases its backup destination, /srv/data/volumes/shop",
  ]);
  expect(listErased({ isWipingVolumes: true, isClone: true })).toEqual([expect.stringContaining("db: a clone")]);
});

test("volumes that cannot be listed count as erased without a copy, but only if their disk is erased", () => {
  const unlisted = { ...VOLUMES, listed: fail("volumes", "I/O error") };
  expect(listErased({}, unlisted)).toEqual([]);
  expect(listErased({ isWipingVolumes: true }, unlisted)).toEqual(["the claims in /var/lib/volumes: I/O error"]);
});
