import { expect, test } from "bun:test";
import { blankDisk } from "../../test/support/disks.ts";
import { type InstallInput, planInstall } from "./plan.ts";

const MIB = 1024 ** 2;
const disks = [
  blankDisk("/dev/small", { serial: "small", sizeBytes: 8192 * MIB }),
  blankDisk("/dev/large", { serial: "large", sizeBytes: 16e9 }),
];
const install = { disk: "/dev/small", wipe: false };
const plan = (document: InstallInput["document"]) =>
  planInstall({
    document,
    documentSha256: "0",
    inventory: { disks, arrays: [], unknown: [] },
    image: { directory: "/medium", rootBytes: 440 * MIB, rootHash: "a".repeat(64), hashOffsetBytes: 436 * MIB },
    version: "0.1.0",
    args: "",
    uuid: () => "11111111-2222-4333-8444-555555555555",
    intents: [],
  });

test("installs on a small disk with a warning, and on a disk of 16 GB without one", () => {
  const { findings, steps } = plan({ install });
  expect(findings).toMatchObject([{ severity: "warning", message: expect.stringContaining("leaves only 4.3 GiB") }]);
  expect(steps).not.toBeEmpty();
  expect(plan({ install: { ...install, disk: "/dev/large" } }).findings).toEqual([]);
});

test("names the smaller disk of a mirror", () => {
  const { findings } = plan({ install: { disk: "/dev/large", mirror: "/dev/small", wipe: false } });
  expect(findings).toMatchObject([{ code: "small-system-disk", path: "install.mirror" }]);
});

test.each([
  ["/var/lib/k0s", 0],
  ["/srv/data", 1],
])("a data disk at %s leaves %d warnings", (mountPoint, count) => {
  const data = { name: "data", device: "/dev/large", filesystem: "ext4", mountPoint, wipe: false } as const;
  expect(plan({ install, disks: [data] }).findings).toHaveLength(count);
});
