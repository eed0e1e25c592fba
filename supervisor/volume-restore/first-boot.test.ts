import { expect, test } from "bun:test";
import { writeVolumeRestoreRecord } from "../../state/volume-restore.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../../test/support/first-boot.ts";
import { generateBackupKeyPair } from "../../test/support/sample-backup.ts";
import { runBootstrap } from "../first-boot/bootstrap.ts";

test("a first boot does not erase the disk that it is to restore from", async () => {
  const machine = createFirstBootMachine(`role: single
volumes: { path: /var/lib/volumes }
raid: [{ name: copies, level: 1, devices: [{ serial: A }, { serial: B }], mountPoint: /srv/copies, wipe: true }]
backup: { enabled: true, recipients: [${(await generateBackupKeyPair()).recipient}], volumes: { path: /srv/copies/shop } }
`);
  const disks = machine.inventory.disks.map((disk) =>
    disk.identity.serial === "A" ? { ...disk, signatures: [{ type: "ext4", device: disk.path, where: "disk" }] } : disk,
  );
  machine.inventory = { ...machine.inventory, disks };
  writeVolumeRestoreRecord(machine.state.meta, {
    mode: "all",
    scope: { cluster: "shop", nodes: ["n1"], otherNodes: [] },
  });
  expect(await runBootstrap(createFakeBootstrapServices(machine))).toBe(1);
  expect(machine.state.operations.list()[0]?.failureReason).toContain("its disk would be erased");
  expect(machine.destroyed).toEqual([]);
});
