/** Tests the script that stops pods at power-off, using a directory that imitates their cgroup tree. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodePaths } from "../lib/core/paths.ts";
import { type LayerRecord, layerRecordPath } from "../provision/images/damaged-layers.ts";
import { GRACE_LIMIT_SECONDS, MIN_WORKLOAD_LIMIT_SECONDS, UNMOUNT_LIMIT_SECONDS } from "../k0s/pods/model.ts";
import { testNeeding } from "../test/runner/needs.ts";

// The script under test sleeps, so the timeout is generous.
setDefaultTimeout(60_000);

const tree = join(import.meta.dir, "rootfs/usr/lib");
const script = join(tree, "corium/stop-pods");
const directories: string[] = [];
afterAll(() => directories.forEach((directory) => rmSync(directory, { recursive: true, force: true })));

/** Runs the script against one pod with one process, which runs the `onTerm` shell code on SIGTERM. */
async function runStopPods(
  onTerm: string | undefined,
  graceSeconds = 1,
): Promise<{ out: string; killed: string; isAlive: boolean }> {
  const root = mkdtempSync(join(tmpdir(), "corium-pods-"));
  directories.push(root);
  const group = join(root, "sys/fs/cgroup/kubepods.slice");
  const pod = join(group, "pod1");
  mkdirSync(pod, { recursive: true });
  const events = join(group, "cgroup.events");
  const kill = join(group, "cgroup.kill");
  writeFileSync(kill, "");
  writeFileSync(join(group, "cgroup.procs"), "");
  writeFileSync(events, `populated ${onTerm === undefined ? 0 : 1}\nfrozen 0\n`);
  const ready = join(root, "ready");
  const process =
    onTerm === undefined
      ? undefined
      : Bun.spawn([
          "sh",
          "-c",
          `trap '${onTerm}' TERM; echo >"$2"; while :; do sleep 0.05; done`,
          "pod",
          events,
          ready,
        ]);
  if (process !== undefined) {
    writeFileSync(join(pod, "cgroup.procs"), `${process.pid}\n`);
    while (!existsSync(ready)) await Bun.sleep(10);
  }
  const child = Bun.spawn(["sh", script], {
    env: { PATH: "/usr/bin:/bin", CORIUM_ROOT: root, CORIUM_WAIT: String(graceSeconds) },
    stdout: "pipe",
    stderr: "inherit",
  });
  const [out, status] = await Promise.all([child.stdout.text(), child.exited]);
  expect(status).toBe(0);
  const isAlive = process !== undefined && process.exitCode === null;
  process?.kill("SIGKILL");
  await process?.exited;
  return { out, killed: readFileSync(kill, "utf8"), isAlive };
}

const runWithContainer = (systemState: string, ...args: readonly string[]): Promise<string> =>
  runWithFile(["run/k0s/containerd/io.containerd.runtime.v2.task/k8s.io/c1/init.pid", ""], systemState, args);

/** Runs the script on a node that has this file, and returns what the fake containerd and corium recorded. */
async function runWithFile(
  [path, content]: readonly [string, string],
  systemState: string,
  args: readonly string[] = [],
): Promise<string> {
  const root = mkdtempSync(join(tmpdir(), "corium-pods-"));
  directories.push(root);
  const [bin, log] = [join(root, "var/lib/k0s/bin"), join(root, "log")];
  mkdirSync(bin, { recursive: true });
  await Bun.write(join(root, path), content);
  writeFileSync(log, "");
  const programs = {
    systemctl: `echo ${systemState}`,
    containerd: `trap 'echo containerd stops >>${log}; exit' TERM; echo containerd starts >>${log}; while [ -e ${log} ]; do sleep 0.05; done`,
    corium: `until [ -s ${log} ]; do sleep 0.05; done; echo corium "$@" >>${log}`,
  };
  for (const [name, text] of Object.entries(programs))
    writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  const env = { PATH: `${bin}:/usr/bin:/bin`, CORIUM_ROOT: root };
  expect(await Bun.spawn(["sh", script, ...args], { env, stdout: "ignore", stderr: "ignore" }).exited).toBe(0);
  return readFileSync(log, "utf8");
}

describe("stop-pods", () => {
  test("runs containerd at shutdown for as long as it takes to stop the containers", async () => {
    expect(await runWithContainer("stopping")).toBe("containerd starts\ncorium stop-containers\ncontainerd stops\n");
  });

  test("without containers, runs containerd at shutdown only if a layer is damaged", async () => {
    const runWithRecord = (record: LayerRecord): Promise<string> =>
      runWithFile([layerRecordPath(nodePaths()), JSON.stringify(record)], "stopping");
    expect(await runWithRecord({ pause: "damaged" })).toContain("corium stop-containers\n");
    expect(await runWithRecord({ pause: "intact" })).toBe("");
  });

  test("leaves containerd running after it has released the volumes", async () => {
    const log = await runWithContainer("running", "--release-volumes");
    expect(log).toBe("containerd starts\ncorium stop-containers --release-volumes\n");
  });

  test("releases volumes only while k0s is stopped, and before systemd unmounts them", () => {
    const read = (name: string): string => readFileSync(join(tree, "systemd/system", name), "utf8");
    for (const key of ["Conflicts", "Before"])
      expect(read("corium-release-volumes.service")).toContain(`\n${key}=k0scontroller.service k0sworker.service\n`);
    for (const directory of ["var-lib-k0s-kubelet", "var-lib-kubelet"])
      expect(read(`${directory}-.mount.d/50-corium.conf`)).toContain("\nBefore=corium-pods.service\n");
  });

  test("does not wait for grace periods during a reset or a fence", async () => {
    expect(await runWithContainer("running")).toBe("");
  });

  test("has time limits that cover the grace periods and fit into the unit's", () => {
    const unit = readFileSync(join(tree, "systemd/system/corium-pods.service"), "utf8");
    const numberAfter = (name: string): number =>
      Number(new RegExp(`${name}(\\d+)`).exec(unit + readFileSync(script, "utf8"))?.[1]);
    expect(numberAfter("containers_limit=")).toBeGreaterThan(
      GRACE_LIMIT_SECONDS.workload + UNMOUNT_LIMIT_SECONDS + MIN_WORKLOAD_LIMIT_SECONDS + GRACE_LIMIT_SECONDS.system,
    );
    expect(numberAfter("TimeoutStopSec=")).toBeGreaterThan(
      numberAfter("containers_limit=") + 2 * numberAfter("CORIUM_WAIT:-"),
    );
  });

  test("does nothing if there are no pods", async () => {
    expect(await runStopPods(undefined)).toEqual({ out: "", killed: "", isAlive: false });
  });

  testNeeding(["kill"], "does not kill a pod that exits on SIGTERM", async () => {
    const ended = await runStopPods('echo "populated 0" >"$1"; exit 0', 30);
    expect([ended.out, ended.killed]).toEqual(["", ""]);
  });

  test("kills the whole cgroup if a pod outlasts the grace period", async () => {
    const stubborn = await runStopPods(":");
    expect(stubborn).toEqual({ out: "pods did not exit within 1 s; killing them\n", killed: "1\n", isAlive: true });
  });

  test("runs after k0s stops and before volumes are unmounted", () => {
    const unit = readFileSync(join(tree, "systemd/system/corium-pods.service"), "utf8");
    expect(unit).toMatch(/^Before=k0scontroller\.service k0sworker\.service$/m);
    expect(unit).toMatch(/^ExecStop=\/usr\/lib\/corium\/stop-pods$/m);
    expect(readFileSync(join(tree, "systemd/system-preset/00-corium.preset"), "utf8")).toContain(
      "enable corium-pods.service\n",
    );
  });
});
