import { expect, test } from "bun:test";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { STOPPED_POD_LINES } from "./parse.ts";
import { createStoppedPodWatcher } from "./stopped-pod-watch.ts";

const UID = "8bed7348-a7bf-408b-97b2-d50929eb2590";
const CGROUP = `/kubepods/besteffort/pod${UID}/0b6ce194055cf66b564e99ab7ccdf34d32a27bea9623c4e5386efb6101b60372`;

/** The lines have the form that Linux 6.12 and k0s 1.36 print. */
const kernel = (MESSAGE: string) => ({ _TRANSPORT: "kernel", MESSAGE });
const oomKill = (scope: string, cgroup = CGROUP) =>
  kernel(
    `oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),cpuset=corium-apid.service,mems_allowed=0,${scope},task_memcg=${cgroup},task=awk,pid=3354,uid=0`,
  );
const DENIED = kernel(`cgroup: fork rejected by pids controller in ${CGROUP}`);
const kubelet = (text: string) => ({
  _SYSTEMD_UNIT: "k0sworker.service",
  MESSAGE: `time="2027-01-04 22:26:25" level=info msg=${JSON.stringify(`I0104 22:26:25.798984    1097 eviction_manager.go:189] ${text}`)} component=kubelet stream=stderr`,
});
const MUST_EVICT = kubelet('"Eviction manager: must evict pod(s) to reclaim" resourceName="memory"');
const evicted = (...pods: string[]) =>
  kubelet(`"Eviction manager: pods evicted, waiting for pod to be cleaned up" pods=${JSON.stringify(pods)}`);

function createNode() {
  const journal: { MESSAGE: string }[] = [];
  const node = { reads: 0, error: "" };
  const host = fakeHost({
    files: { [`/var/log/pods/default_hog_${UID}/hog/0.log`]: "" },
    programs: {
      journalctl: () => {
        node.reads += 1;
        if (node.error !== "") return { exitCode: 1, stderr: node.error };
        const lines = journal.splice(0).filter(({ MESSAGE }) => new RegExp(STOPPED_POD_LINES).test(MESSAGE));
        return { exitCode: lines.length > 0 ? 0 : 1, stdout: lines.map((line) => JSON.stringify(line)).join("\n") };
      },
    },
  });
  const state = createInMemoryState();
  const watch = createStoppedPodWatcher({ host, state, memoryPath: "/run/cursor", emit() {} });
  const count = (file: string, text: string) => host.put(`/sys/fs/cgroup/kubepods/${file}.events`, text);
  const events = () => state.events.last().map(({ message }) => message.split(";")[0]);
  return Object.assign(node, { journal, watch, count, events });
}

test("starts no program while nothing happens", async () => {
  const node = createNode();
  node.count("memory", "low 0\nhigh 0\nmax 7\noom 0\noom_kill 0\noom_group_kill 0\n");
  node.watch.reportPressure([]);
  await node.watch.round();
  expect(node.reads).toBe(0);
});

test.each(["global_oom", "oom_memcg=/kubepods"])("names a pod that is killed with %s once", async (scope) => {
  const node = createNode();
  node.count("memory", "oom 0\noom_kill 2\n");
  node.journal.push(oomKill(scope), oomKill(scope));
  for (let round = 0; round < 4; round += 1) await node.watch.round();
  expect([node.reads, node.events()]).toEqual([
    2,
    ["the kernel killed a container of pod default/hog because the node ran out of memory"],
  ]);
});

test("ignores a container that reaches its own limit, and a process outside the pods", async () => {
  const node = createNode();
  node.count("memory", "oom_kill 1\n");
  node.journal.push(
    oomKill(`oom_memcg=/kubepods/burstable/pod${UID}`),
    oomKill("global_oom", "/system.slice/a.service"),
  );
  await node.watch.round();
  expect([node.reads, node.events()]).toEqual([1, []]);
});

test("names a pod that is denied a process, even if the journal gets the line late", async () => {
  const node = createNode();
  node.count("pids", "max 4856\n");
  await node.watch.round();
  node.journal.push(DENIED, kernel(`cgroup: fork rejected by pids controller in /kubepods/pod${"a".repeat(32)}/1`));
  await node.watch.round();
  expect(node.events()).toEqual([
    "pod default/hog was denied new processes because it reached a PID limit",
    `pod with the UID ${"a".repeat(32)} was denied new processes because it reached a PID limit`,
  ]);
});

test("names evicted pods while the kubelet reports pressure, and does not believe a line that quotes one", async () => {
  const node = createNode();
  const quoted = kubelet(
    '"Probe failed" output="Eviction manager: pods evicted, waiting for pod to be cleaned up pods=[a/b]"',
  );
  node.journal.push(MUST_EVICT, evicted("default/hog"), evicted("shop/cache", "shop/log"), quoted);
  node.watch.reportPressure(["MemoryPressure"]);
  await node.watch.round();
  expect(node.events()).toEqual([
    "the kubelet evicted pod default/hog because the node was low on memory",
    "the kubelet evicted pod shop/cache",
    "the kubelet evicted pod shop/log",
  ]);
});

test("keeps trying while the journal cannot be read", async () => {
  const node = createNode();
  node.count("pids", "max 1\n");
  node.journal.push(DENIED);
  node.error = "Failed to open journal";
  for (let round = 0; round < 3; round += 1) await expect(node.watch.round()).rejects.toThrow(node.error);
  node.error = "";
  await node.watch.round();
  expect(node.events()).toHaveLength(1);
});
