/** Tests the script that activates LVM volume groups, with a fake LVM. The main job runs it with the real one. */
import { expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

const FIRST_ATTEMPT = ["shop is active", "failed to activate volume group late: not found"];

/** The group `late` appears at the third attempt. `job` is systemd's job for k0s. */
async function run(job: string, limitSeconds: number): Promise<readonly string[]> {
  const root = mkdtempSync(join(tmpdir(), "corium-lvm-"));
  const files = {
    "etc/default/corium-lvm": "late\nshop",
    "bin/vgchange": `[ $5 = shop ] || { printf x >>tries; grep -q xxx tries; } || { echo not found; exit 5; }; echo $5 is active`,
    "bin/systemctl": `echo; echo; echo ${job}`,
    "bin/systemd-notify": "echo ready",
  };
  try {
    mkdirSync(join(root, "run/corium-lvm"), { recursive: true });
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    }
    const env = {
      PATH: `${root}/bin:/usr/bin:/bin`,
      CORIUM_ROOT: root,
      CORIUM_WAIT: String(limitSeconds),
      CORIUM_POLL: "0",
    };
    const script = join(import.meta.dir, "rootfs/usr/lib/corium/activate-lvm");
    const output = await Bun.spawn([script], { cwd: root, env }).stdout.text();
    expect(readdirSync(join(root, "run/corium-lvm")).toSorted()).toEqual(["late", "shop"]);
    return output.trim().split("\n");
  } finally {
    rmSync(root, { recursive: true });
  }
}

test("holds k0s back for a late group, and reports the failure once", async () => {
  expect(await run("57", 600)).toEqual([...FIRST_ATTEMPT, "late is active", "ready"]);
});

test("lets k0s start at the time limit, and activates the group when it arrives", async () => {
  expect(await run("57", 0)).toEqual([...FIRST_ATTEMPT, "ready", "late is active"]);
});

test("does not hold back a first boot or an apply", async () => {
  expect(await run("", 600)).toEqual([...FIRST_ATTEMPT, "ready", "late is active"]);
});
