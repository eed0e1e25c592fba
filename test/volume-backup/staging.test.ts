// budget: 600 s
// needs: root, restic, setfattr
/** Backs up volumes that a pod writes to. The pod is fake, and test/container/pause has real ones. */
import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { BUNDLES_DIRECTORY } from "../../k0s/pods/directory-users.ts";
import { RUNC_ARGV } from "../../k0s/pods/freezer.ts";
import type { ExecRequest } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { runRequestedVolumeTasks } from "../../supervisor/volume-backup/run-task.ts";
import { seededBytes } from "../support/seed.ts";
import { createVolumeNode, execReal, removeTemporaryDisks, resticCommandOf } from "./node.ts";

const MIB = 1024 * 1024;

afterAll(removeTemporaryDisks);

/** The pod writes a row just before each pause, and another just after it. */
function createNodeWithPod(busyBytes = 2 * MIB) {
  const node = createVolumeNode({ volumes: { consistency: "paused", maxPauseSeconds: 600 } });
  node.write("db", "before the backup");
  node.write("db", seededBytes(busyBytes), "table");
  const pod = { status: "running", programsInPause: new Set<string | undefined>(), failing: "" };
  const { files, systemd } = { ...node.host };
  const spec = JSON.stringify({ mounts: [{ source: node.pathOf("db") }] });
  node.host.files = {
    ...files,
    list: async (path) => (path === BUNDLES_DIRECTORY ? ok(["db"]) : files.list(path)),
    readText: async (path, options) => (path.startsWith(BUNDLES_DIRECTORY) ? ok(spec) : files.readText(path, options)),
  };
  const setStatus = (status: string, rows: string): void => {
    pod.status = status;
    node.write("db", rows);
  };
  node.host.systemd = { ...systemd, stop: async () => ok(setStatus("running", "after the pause")) };
  node.hooks.restic = node.hooks.other = ({ argv: [program] }: ExecRequest) => {
    if (program === RUNC_ARGV[0]) return execReal({ argv: ["echo", JSON.stringify({ status: pod.status })] });
    if (pod.status === "paused") pod.programsInPause.add(program);
    if (program === "systemd-run") setStatus("paused", "at the pause");
    if (program === pod.failing) return execReal({ argv: ["false"] });
    return program === "systemd-run" ? execReal({ argv: ["true"] }) : undefined;
  };
  const hasStage = (): boolean => existsSync(`${node.root}/volumes/.corium-stage`);
  const readProblem = async () => (await node.status()).volumes[0]?.stagingProblem;
  return { ...node, pod, hasStage, readProblem };
}

test("a busy volume is uploaded after its pod has resumed, as it was during the pause", async () => {
  const node = createNodeWithPod();
  expect(await node.run()).toBe("ok");
  expect(node.pod.programsInPause).toContain("cp");
  expect(node.pod.programsInPause).not.toContain("restic");
  expect(await node.restoreRows("db")).toEqual(["at the pause"]);
  expect([node.hasStage(), await node.readProblem()]).toEqual([false, undefined]);
});

test("a quiet volume is not staged", async () => {
  const node = createNodeWithPod(1024);
  node.host.clock = { ...node.host.clock, monotonicMs: () => 0 };
  expect(await node.run()).toBe("ok");
  expect(node.pod.programsInPause).not.toContain("cp");
  expect([await node.restoreRows("db"), await node.readProblem()]).toEqual([["at the pause"], undefined]);
});

test("without space for a stage, the upload happens during the pause, and the status says why", async () => {
  const node = createNodeWithPod(90 * MIB);
  expect(await node.run()).toBe("ok");
  expect(node.pod.programsInPause).not.toContain("cp");
  expect(await node.readProblem()).toMatch(/has no 90.* to spare/);
  expect(await node.restoreRows("db")).toEqual(["at the pause"]);
});

test("a stage that fails is removed, and the volume is copied without one", async () => {
  const node = createNodeWithPod();
  node.pod.failing = "cp";
  expect(await node.run()).toBe("ok");
  expect([node.hasStage(), await node.readProblem()]).toEqual([false, expect.any(String)]);
  expect(await node.restoreRows("db")).toEqual(["at the pause"]);
});

test("after a stage has failed, pods run for longer than a probe period before the next pause", async () => {
  const node = createNodeWithPod();
  const { clock } = node.host;
  let longestWaitMs = 0;
  const sleep: typeof clock.sleep = (ms, signal) => {
    if (node.pod.status === "running") longestWaitMs = Math.max(longestWaitMs, ms);
    return clock.sleep(ms, signal);
  };
  node.host.clock = { ...clock, sleep };
  node.pod.failing = "cp";
  expect(await node.run()).toBe("ok");
  expect(longestWaitMs).toBeGreaterThan(10_000);
});

test("a stage is given up when its disk becomes low on space during the upload", async () => {
  const node = createNodeWithPod();
  const { other } = node.hooks;
  node.hooks.restic = (request) => {
    if (request.argv.at(-1)?.includes(".corium-stage") !== true) return other?.(request);
    writeFileSync(`${node.root}/other`, Buffer.alloc(180 * MIB));
    return execReal({ ...request, argv: ["sleep", "600"] });
  };
  expect(await node.run()).toBe("ok");
  expect([node.hasStage(), await node.readProblem()]).toEqual([false, expect.stringContaining("low on space")]);
});

test("the stage of a killed backup is not taken for a volume, and the unit's next start removes it", async () => {
  const node = createNodeWithPod();
  node.hooks.restic = (request) =>
    resticCommandOf(request) === "backup" ? Promise.reject(new Error("killed")) : undefined;
  await expect(node.run()).rejects.toThrow("killed");
  expect([node.hasStage(), (await node.status()).volumes.length]).toEqual([true, 1]);
  await runRequestedVolumeTasks({ ...node.ports, signal: AbortSignal.abort() });
  expect(readdirSync(`${node.root}/volumes`)).toEqual(["pvc-1_shop_db"]);
});

test("a staged copy has the volume's owners, modes, attributes, hard links and special files", async () => {
  const node = createNodeWithPod();
  const shell = (cwd: string, script: string): string => String(execFileSync("sh", ["-ec", script], { cwd }));
  shell(
    node.pathOf("db"),
    `mkdir sub; echo 1 >sub/a; ln sub/a b; ln -s /etc link; mkfifo pipe; echo 2 >"$(printf 'odd\\n\\377')"
     chown -hR 1000:2000 .; chmod 2770 . sub; chmod 6750 b; setfattr -n trusted.a -v 1 . sub b`,
  );
  expect(await node.run()).toBe("ok");
  expect(node.pod.programsInPause).not.toContain("restic");
  const [restored = ""] = await node.restoreAll("db");
  const describe = `find . -printf '%p %y %U:%G %m %n %l\\n' | sort; getfattr -hd -m trusted . sub b`;
  expect(shell(restored, describe)).toBe(shell(node.pathOf("db"), describe));
});
