import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { listFilesystemSpace } from "./space-plan.ts";

const MIB = 2 ** 20;

test("a filesystem holds no more than its disk, or its array without the spares", () => {
  const { document } = parseDocument(
    `role: single
disks: [{ name: d, device: { serial: D }, mountPoint: /srv/d }, { name: gone, device: { serial: G }, mountPoint: /srv/gone }]
raid: [{ name: r, level: 1, devices: [{ serial: A }, { serial: B }], spares: [{ serial: S }], filesystem: none }]
luks: [{ name: v, device: /dev/md/r, unlock: passphrase, passphrase: long-enough-words, mountPoint: /srv/v }]`,
    { nowMs: 0 },
  );
  const disks = Object.entries({
    "disks[0].device": 500,
    "raid[0].devices[0]": 301,
    "raid[0].devices[1]": 901,
    "raid[0].spares[0]": 999,
  });
  const planned = disks.map(([field, size]) => ({ field, sizeBytes: size * MIB }));
  expect(document && listFilesystemSpace(document, planned, 7)).toEqual([
    { mountPoint: "/var", maxFreeBytes: 7 },
    { mountPoint: "/srv/d", maxFreeBytes: 500 * MIB },
    { mountPoint: "/srv/v", maxFreeBytes: 300 * MIB },
  ]);
});
