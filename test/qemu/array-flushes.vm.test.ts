// budget: 4200 s
/**
 * Cuts the power of arrays on disks with a volatile cache, at a journal commit and just after a sync has returned. The
 * image's kernel then starts the array, and e2fsck replays the journal, as at a boot.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startVm } from "../../sandbox/qemu/vm.ts";
import { testSeed } from "../support/seed.ts";
import { serveCachedDisks } from "./harness/cached-disks.ts";
import { getTestImage, prepareDirectLiveBoot } from "./harness/image.ts";
import { turnOffWriteCachesArgv } from "../../lib/block/array-mapping.ts";
import { mdadmCreateArgv } from "../../raid/argv.ts";

const LIMIT_MS = 900_000;
setDefaultTimeout(LIMIT_MS);
const SEED = testSeed(20261230);
const FILES = 10;
/** The guest writes to this disk, which is in no array, whenever a sync has returned. */
const SIGNAL_DISK = 4;
const JOURNAL_COMMIT = Buffer.from("c03b399800000002", "hex");

const directory = mkdtempSync(join(tmpdir(), "corium-flushes-"));
const disks = serveCachedDisks(directory, SIGNAL_DISK + 1, 24 * 1024 * 1024);
const append = "systemd.mask=corium-bootstrap.service systemd.mask=corium-apid.service";
const boot = prepareDirectLiveBoot(await getTestImage(), { append });
const vm = await startVm({ name: "array-flushes", ...boot, extraArgs: disks.qemuArguments });
afterAll(async () => {
  await vm.stop();
  disks.close();
  rmSync(directory, { recursive: true, force: true });
});
await vm.shell.waitReady(LIMIT_MS);
const sh = (script: string) => vm.shell.must(`set -e; export MDADM_NO_UDEV=1 DM_DISABLE_UDEV=1\n${script}`, LIMIT_MS);
// udev would probe each array that starts, which is slow and can keep it from stopping.
const paths = (
  await sh(
    `udevadm settle; udevadm control --stop-exec-queue; mkdir /run/m; readlink -f /dev/disk/by-id/virtio-cached-*`,
  )
).split("\n");

/** Creates an array, syncs files on it, and returns what is wrong after each power loss that left damage. */
async function findDamage(count: number, flags: string, isMapped: boolean, prepare = "") {
  const members = paths.slice(0, count).join(" ");
  disks.erase();
  await sh(`mdadm --create /dev/md0 --run --raid-devices=${count} ${flags} ${members}
    mdadm --wait /dev/md0 || true
    ${prepare}
    mkfs.ext4 -q -b 4096 -E lazy_itable_init=0 /dev/md0
    ${isMapped ? `dmsetup create m --table "0 $(cat /sys/block/md0/size) delay /dev/md0 0 0"` : ""}
    mount ${isMapped ? "/dev/mapper/m" : "/dev/md0"} /run/m; echo 00 >/run/m/counter; sync`);
  // Overwriting the counter needs no journal commit, only a flush, like a write to a database's preallocated log.
  const { writes, cutAfter } = await disks.record(() =>
    sh(`cd /run/m; exec 3>${paths[SIGNAL_DISK]}; for n in $(seq ${FILES}); do
      echo content-$n | dd of=file-$n conv=fsync status=none
      printf '%02d\\n' $n | dd of=counter conv=notrunc,fdatasync status=none
      dd if=/dev/zero count=1 oflag=direct status=none >&3
    done`),
  );
  await sh(`umount /run/m; ${isMapped ? "dmsetup remove m;" : ""} mdadm --stop /dev/md0`);
  const damage = [];
  const commits = new Set();
  let synced = 0;
  for (const [index, { disk, data }] of writes.entries()) {
    if (disk === SIGNAL_DISK) synced += 1;
    else if (data.subarray(0, 8).equals(JOURNAL_COMMIT) && !commits.has(data.readUInt32BE(8)))
      commits.add(data.readUInt32BE(8));
    else continue;
    cutAfter(index, SEED + index);
    const found = await sh(`mdadm --assemble --quiet --run --config=none /dev/md0 ${members}
      e2fsck -p /dev/md0 >/run/fsck.log 2>&1 || [ $? = 1 ] || echo needs a repair
      if mount -o ro /dev/md0 /run/m; then
        n=1; while [ $n -le ${synced} ] || [ -s /run/m/file-$n ]; do
          { read -r line </run/m/file-$n && [ "$line" = content-$n ]; } || echo wrong file-$n
          n=$((n + 1))
        done
        { read -r line </run/m/counter && [ "$line" -ge ${synced} ]; } || echo lost a synced write
        umount /run/m
      else echo does not mount; fi 2>/dev/null
      mdadm --stop --quiet /dev/md0`);
    if (found !== "") damage.push(found);
  }
  expect(synced).toBe(FILES);
  expect(commits.size).toBeGreaterThanOrEqual(FILES);
  process.stdout.write(`${flags}: ${damage.length} of ${synced + commits.size} power losses left damage\n`);
  return damage;
}

const creationFlags = (level: 0 | 1 | 5 | 6 | 10): string =>
  mdadmCreateArgv({ name: "data", level, uuid: "", members: [], spares: [] })
    .filter((word) => /^--(?!create|uuid|raid-devices|run)/.test(word))
    .join(" ");

test.each([
  [0, 2],
  [1, 2],
  [5, 3],
  [6, 4],
  [10, 4],
] as const)("RAID %d with the mapping keeps every file and every synced write", async (level, count) => {
  expect(await findDamage(count, creationFlags(level), true)).toEqual([]);
});

// If one of the following cases fails after a kernel update, md has been fixed (docs/adr/0301-storage.md).
test("RAID 1 without the mapping damages files", async () => {
  expect((await findDamage(2, creationFlags(1), false)).join()).toMatch(/wrong file|needs a repair/);
});

const PARITY_LOG = "--level=5 --bitmap=none --consistency-policy=ppl";

test.each(["with", "without"])("RAID 5 with a partial parity log loses synced writes %s the mapping", async (word) => {
  expect((await findDamage(3, PARITY_LOG, word === "with")).join()).toContain("lost a synced write");
});

// This case comes last, because the caches stay off.
test("RAID 1 without the mapping keeps every file once the node has turned the caches off", async () => {
  const prepare = `mkdir -p /etc/mdadm/mdadm.conf.d
    echo "ARRAY /dev/md/bare metadata=1.2 $(mdadm --detail --export /dev/md0 | sed -n 's/^MD_UUID/UUID/p')" >/etc/mdadm/mdadm.conf.d/corium-bare.conf
    ${turnOffWriteCachesArgv("bare").join(" ")}`;
  expect(await findDamage(2, creationFlags(1), false, prepare)).toEqual([]);
});
