/** Tests the script that holds k0s back for data disks, with a fake systemd that knows one mount. */
import { expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

const tree = join(import.meta.dir, "rootfs/usr/lib");
const WAITING = "k0s is waiting for /srv/data";
const LATE = [
  WAITING,
  "/srv/data is not mounted; pods no longer wait for it",
  "ready",
  "corium stop-containers --missing-mount /srv/data",
];

/** `job` is the shell code that reports the mount's job. The disk is mounted after k0s has started, at the latest. */
async function run(
  job: string,
  { limitSeconds = 600, flags = "--enable-worker=true", hasContainers = true } = {},
): Promise<string[]> {
  const root = mkdtempSync(join(tmpdir(), "corium-disks-"));
  const files = {
    "etc/systemd/system/k0scontroller.service": `ExecStart=/usr/bin/k0s controller ${flags}`,
    "etc/systemd/system/srv-data.mount": "",
    "etc/systemd/system/local-fs.target.wants/srv-data.mount": "",
    ...(hasContainers && { "run/k0s/containerd/io.containerd.runtime.v2.task/k8s.io/c1": "" }),
    "bin/systemctl": `case $* in *is-active*) [ -e mounted ] ;; *Where*) echo /srv/data ;; *Job*) ${job} ;; esac`,
    "bin/systemd-notify": "echo ready; echo >mounted",
    "bin/corium": 'echo corium "$@"',
  };
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    }
    const env = {
      PATH: `${root}/bin:/usr/bin:/bin`,
      CORIUM_ROOT: root,
      CORIUM_WAIT: String(limitSeconds),
      CORIUM_POLL: "0.01",
    };
    return (await Bun.spawn([join(tree, "corium/wait-data-disks")], { cwd: root, env }).stdout.text())
      .trim()
      .split("\n");
  } finally {
    rmSync(root, { recursive: true });
  }
}

test.each([
  ["has a job", "echo 57"],
  ["cannot be queried", "exit 1"],
])("holds k0s back while the mount %s", async (_, response) => {
  const job = `if [ -e asked ]; then echo >mounted; else echo >asked; ${response}; fi`;
  expect(await run(job)).toEqual([WAITING, "ready"]);
});

test("lets k0s start once systemd has given up on a disk, and restarts its containers if it arrives", async () => {
  expect(await run("echo")).toEqual(LATE);
});

test("lets k0s start at the time limit if a disk hangs", async () => {
  expect(await run("echo 57", { limitSeconds: 0 })).toEqual(LATE);
});

test("restarts nothing if the disk arrives before the first container", async () => {
  expect(await run("echo", { hasContainers: false })).toEqual(LATE.slice(0, -1));
});

test("does not hold back a controller without pods", async () => {
  expect(await run("echo", { flags: "" })).toEqual(["ready"]);
});

test("runs before k0s, which also starts if it fails", () => {
  const read = (name: string): string => readFileSync(join(tree, "systemd/system", name), "utf8");
  expect(read("corium-data-disks.service")).toContain("\nBefore=k0scontroller.service k0sworker.service\n");
  for (const unit of ["k0scontroller", "k0sworker"])
    expect(read(`${unit}.service.d/50-corium.conf`)).toContain("\nWants=corium-data-disks.service\n");
});
