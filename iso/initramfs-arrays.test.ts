/** Tests how the initramfs finds the members of the system mirror on a machine that also has other disks. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const directory = mkdtempSync(join(tmpdir(), "initramfs-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const block = join(directory, "block");
const programs = join(directory, "programs");
const calls = join(directory, "calls");
const script = ["corium", "corium-disks"]
  .map((name) => readFileSync(join(import.meta.dir, "initramfs/scripts", name), "utf8"))
  .join("");

/** Runs the real script against a fake /sys/class/block, with only `programs` on the PATH. */
function run(line: string): { readonly out: string; readonly errors: string } {
  writeFileSync(join(directory, "corium"), script.replaceAll("/sys/class/block", block));
  const result = Bun.spawnSync(["/bin/sh", "-c", `. ${directory}/corium; ${line}`], { env: { PATH: programs } });
  return { out: result.stdout.toString(), errors: result.stderr.toString() };
}

test("runs blkid only on partitions that can be members, to keep the boot fast", () => {
  const ownUuid = "0123abcd-4567-89ab-cdef-000000000007";
  const uuidByPartition: Readonly<Record<string, string>> = {
    sda7: ownUuid,
    sdb7: ownUuid,
    sdc7: ownUuid.replace("0123", "3210"),
    sdd7: "",
  };
  for (const disk of ["sda", "sdb", "sdc", "sdd"]) {
    mkdirSync(join(block, disk), { recursive: true });
    for (let number = 1; number <= 17; number += 1) {
      mkdirSync(join(block, `${disk}${number}`));
      writeFileSync(join(block, `${disk}${number}`, "partition"), `${number}\n`);
    }
  }
  mkdirSync(programs);
  const caseBranches = Object.entries(uuidByPartition).map(([name, uuid]) => `/dev/${name}) echo ${uuid} ;;`);
  const blkid = `#!/bin/sh\nfor last; do :; done\necho "$last" >>${calls}\ncase "$last" in ${caseBranches.join("\n")} esac\n`;
  writeFileSync(join(programs, "blkid"), blkid, { mode: 0o755 });
  // The UUID is in mdadm's format. sda17 must not match partition 7.
  expect(run("corium_members 0123abcd:456789ab:cdef0000:00000007 7")).toEqual({
    out: "/dev/sda7\n/dev/sdb7\n",
    errors: "",
  });
  expect(readFileSync(calls, "utf8")).toBe("/dev/sda7\n/dev/sdb7\n/dev/sdc7\n/dev/sdd7\n");
});
