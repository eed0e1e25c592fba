import { describe, expect, test } from "bun:test";
import { readDiskInventory } from "../../disks/read-inventory.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { Exec } from "../../lib/core/ports.ts";
import { getRecordedInventory, recordedMachineNames, getMachineRecording } from "./machines.ts";
import { replayInventory, createReplayHost } from "./recorded.ts";

const diskBySerial = (name: string, wanted: string): Disk => {
  const found = getRecordedInventory(name).disks.filter((disk) => disk.identity.serial === wanted);
  const [disk] = found;
  if (disk === undefined || found.length > 1) throw new Error(`${name}: ${found.length} disks ${wanted}`);
  return disk;
};

describe("recorded machines", () => {
  test("each has a description and an origin", () => {
    const undocumented = recordedMachineNames.filter((name) => {
      const { about, origin } = getMachineRecording(name);
      return !(about.length > 10 && origin.length > 10);
    });
    expect(undocumented).toEqual([]);
  });

  test("an mdadm crash is ignored for firmware RAID metadata, but marks a disk with md metadata as unreadable", async () => {
    const recorded = getMachineRecording("old-ext4-on-a-member");
    const replayWithCrashingMdadm = (type: string) =>
      replayInventory({
        ...recorded,
        wipefs: { ...recorded.wipefs, "/dev/vdb": [{ offset: "0x3fffc00", type }] },
        examineExport: { "/dev/vdb": { signal: "SIGABRT" } },
      });
    expect((await replayWithCrashingMdadm("isw_raid_member")).unknown).toEqual([]);
    expect((await replayWithCrashingMdadm("linux_raid_member")).unknown).toEqual([
      "/dev/vdb: mdadm failed: killed by SIGABRT",
    ]);
    expect(diskBySerial("old-ext4-on-a-member", "A").signatures).toEqual([]);
  });

  test("reading 300 disks runs a limited number of programs at once", async () => {
    const host = createReplayHost(getMachineRecording("three-hundred-disks"));
    let [running, maxConcurrent] = [0, 0];
    const exec: Exec = async (request) => {
      maxConcurrent = Math.max(maxConcurrent, (running += 1));
      try {
        return await host.exec(request);
      } finally {
        running -= 1;
      }
    };
    const read = await readDiskInventory({ ...host, exec }, { mode: "disk" });
    expect(read.ok && read.value.disks.length).toBe(300);
    expect(maxConcurrent).toBeGreaterThan(8);
    expect(maxConcurrent).toBeLessThan(64);
  });
});
