import { expect, test } from "bun:test";
import { fakeHost } from "../test/support/fake-host.ts";
import { unwrap } from "../test/support/unwrap.ts";
import { readDisksInUse } from "./read-inventory.ts";
import { resolveDiskRef } from "./select.ts";

test.each([
  ["0", []],
  [
    "2",
    ['2 NVMe disks are hidden because the SATA mode is "RAID On" (Intel RST); set it to AHCI in the firmware setup'],
  ],
])("explains a selector that matches nothing if remapped_nvme is %s", async (count, notice) => {
  const host = fakeHost({
    files: { "/sys/bus/pci/drivers/ahci/0000:00:17.0/remapped_nvme": `${count}\n` },
    programs: { udevadm: () => "", lsblk: () => '{"blockdevices": []}' },
  });
  const found = resolveDiskRef({ type: "nvme" }, unwrap(await readDisksInUse(host, { mode: "live" })));
  expect(found).toMatchObject({ error: { details: [...notice, "no disks were detected"] } });
});
