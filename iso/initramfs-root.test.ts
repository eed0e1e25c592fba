/** Tests which disk the initramfs boots from, on simulated disks. Time passes only when the script sleeps. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const directory = mkdtempSync(join(tmpdir(), "initramfs-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const scripts = ["corium", "corium-disks"]
  .map((name) => readFileSync(join(import.meta.dir, "initramfs/scripts", name), "utf8"))
  .join("");

interface SimulatedDisk {
  readonly appearsAtSeconds?: number;
  /** What blkid finds on the root partition. */
  readonly content?: string;
}

const ABSENT = { appearsAtSeconds: 999 };
const WITH_MIRROR = "part_twin=sdb6";

/** GRUB has chosen slot B of sda. A partition's PARTUUID is its name. Returns the console's lines and the outcome. */
function boot(disks: Readonly<Record<"sda" | "sdb", SimulatedDisk>>, variables = ""): readonly string[] {
  const root = mkdtempSync(join(directory, "root-"));
  for (const path of ["sys/class/block", "dev/disk/by-partuuid"]) mkdirSync(join(root, path), { recursive: true });
  const entries = Object.entries(disks);
  for (const [disk] of entries) {
    for (let number = 1; number <= 8; number += 1) {
      mkdirSync(join(root, disk, `${disk}${number}`), { recursive: true });
      writeFileSync(join(root, disk, `${disk}${number}/partition`), `${number}\n`);
      symlinkSync(join(root, disk, `${disk}${number}`), join(root, `sys/class/block/${disk}${number}`));
    }
  }
  const simulation = `now=0 slot=B part_esp=sda2 part_boot=sda4 part_root=sda6 part_state=sda7 part_data=sda8 ${variables}
plug() { ${entries.map(([disk, { appearsAtSeconds = 0 }]) => `[ $now -lt ${appearsAtSeconds} ] || : >dev/disk/by-partuuid/${disk}6`).join("; ")}; }
sleep() { now=$((now + 5)); plug; }
corium_uptime() { echo "$now"; }
corium_say() { echo "$*"; }
corium_refuse() { printf '%s\\n' "$@" refused; exit; }
readlink() { echo "/dev/\${2##*/}"; }
blkid() {
  case "$3 $6" in
  PART_ENTRY_UUID*) echo "\${6##*/}" ;;
  ${entries.map(([disk, { content = "linux_raid_member" }]) => `*${disk}6) echo ${content} ;;`).join("\n")}
  esac
}
plug; corium_find_root; echo "$device after $now s: $part_esp $part_boot $part_root $part_state $part_data"`;
  writeFileSync(join(root, "script"), scripts.replaceAll(/\/sys\/|\/dev\/disk\//g, `${root}$&`) + simulation);
  const result = Bun.spawnSync(["/bin/sh", "script"], { cwd: root });
  expect(result.stderr.toString()).toBe("");
  return result.stdout.toString().trimEnd().split("\n");
}

test("waits for a late system disk, and says so", () => {
  expect(boot({ sda: { appearsAtSeconds: 170, content: "squashfs" }, sdb: ABSENT })).toEqual([
    "waiting up to 180 seconds for the system disk (partition sda6)",
    "/dev/sda6 after 170 s: sda2 sda4 sda6 sda7 sda8",
  ]);
});

test("prefers the disk that GRUB chose to a mirror that comes first", () => {
  expect(boot({ sda: { appearsAtSeconds: 25 }, sdb: {} }, WITH_MIRROR).at(-1)).toStartWith("/dev/sda6 after 25 s");
});

test.each<[string, SimulatedDisk, SimulatedDisk, number]>([
  ["is missing", ABSENT, {}, 30],
  ["cannot be read", { content: "" }, {}, 30],
  ["is missing and the mirror is late", ABSENT, { appearsAtSeconds: 100 }, 100],
])("uses the mirror and its PARTUUIDs if the chosen disk %s", (_, sda, sdb, seconds) => {
  expect(boot({ sda, sdb }, WITH_MIRROR).at(-1)).toBe(`/dev/sdb6 after ${seconds} s: sdb2 sdb4 sdb6 sdb7 sdb8`);
});

test("refuses a mirror that GRUB did not name, because it may be outdated", () => {
  expect(boot({ sda: ABSENT, sdb: {} }).slice(-2)).toEqual([expect.stringContaining("disconnect"), "refused"]);
});

test("refuses a copy of a disk that is not a mirror", () => {
  expect(boot({ sda: ABSENT, sdb: { content: "squashfs" } }, WITH_MIRROR).at(-1)).toBe("refused");
});
