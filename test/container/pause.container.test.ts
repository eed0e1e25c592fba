// needs: runc
// budget: 600 s
/** Pauses real runc containers under a node's systemd and sandboxes. The test takes containerd's place, so no k0s runs. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import { RUNC, holdPause, listPausedContainers, waitUntilResumed } from "./pause/hold-pause.ts";
import { installRunc, startContainer } from "./pause/runc.ts";

setDefaultTimeout(300_000);

const VOLUME = "/var/shop";
const lab = await createContainerTestLab();
const node = lab.create("solo", 11);

beforeAll(async () => {
  await node.start();
  installRunc(node);
  await node.shell.must(`mkdir -p ${VOLUME}/logs /var/subpath && mount --bind ${VOLUME}/logs /var/subpath`);
  await startContainer(node, "database", VOLUME, "rw");
  await startContainer(node, "logger", "/var/subpath", "rw");
  await startContainer(node, "reader", VOLUME, "ro");
});
afterAll(async () => {
  // With cgroup v1, a frozen process survives SIGKILL and would keep the node alive.
  if (node.initPid() !== undefined) await node.shell.run(`${RUNC} resume database; ${RUNC} resume logger`);
  await lab.close();
});

test.each(["corium-volume-backup", "corium-apid"] as const)(
  "%s can pause the writers and resume them",
  async (sandbox) => {
    const pause = await holdPause(node, VOLUME, { sandbox });
    expect(await listPausedContainers(node)).toEqual(["database", "logger"]);
    expect(await pause.finish()).toBe("ok");
    expect(await listPausedContainers(node)).toEqual([]);
  },
);

test("the containers resume when the process is killed", async () => {
  await (await holdPause(node, VOLUME)).kill();
  await waitUntilResumed(node);
});

test("the containers resume at the time limit when the process stalls", async () => {
  const pause = await holdPause(node, VOLUME, { mode: "stall" });
  await waitUntilResumed(node);
  await pause.kill();
});

test("the pause fails if something else resumes a container, and the other container resumes too", async () => {
  const pause = await holdPause(node, VOLUME);
  await node.shell.must(`${RUNC} resume database`);
  expect(await pause.finish()).toContain("database resumed or exited");
  expect(await listPausedContainers(node)).toEqual([]);
});

test("at shutdown, the containers resume before the pods are stopped", async () => {
  const witness = `#!/bin/sh\n${RUNC} list >/var/at-stop\nfor id in database logger reader; do ${RUNC} delete -f $id; done\n`;
  writeFileSync(join(node.directory, "var/witness"), witness, { mode: 0o755 });
  await node.shell.must("mount --bind /var/witness /usr/lib/corium/stop-pods && systemctl start corium-pods");
  await holdPause(node, VOLUME);
  await node.powerOff();
  expect(readFileSync(join(node.directory, "var/at-stop"), "utf8")).toMatch(
    /database +\d+ +running.*\nlogger +\d+ +running/,
  );
});
