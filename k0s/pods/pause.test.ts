import { expect, test } from "bun:test";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { BUNDLES_DIRECTORY, listDirectoryUsers } from "./directory-users.ts";
import { withPodsPaused } from "./pause.ts";

const VOLUME = "/var/lib/volumes/pvc-1_shop_data";
const LOCAL = "/var/lib/kubelet/pods/u1/volumes/kubernetes.io~local-volume/pvc-1";
const SUBPATH = "/var/lib/k0s/kubelet/pods/u2/volume-subpaths/pvc-1/main/0";
const MOUNT_TABLE = [
  "254:0 / /",
  "8:5 / /var",
  "8:5 /srv /srv",
  "8:16 / /var/lib/volumes",
  `8:16 /pvc-1_shop_data ${LOCAL}`,
  `8:16 /pvc-1_shop_data/my\\040logs ${SUBPATH}`,
  "8:32 /pvc-1_shop_data /mnt/other-disk",
]
  .map((mount, index) => `${index + 2} 1 ${mount} rw - ext4 /dev/disk rw\n`)
  .join("");

/** Stopping the unit resumes nothing here. test/container/pause.container.test.ts covers what systemd does. */
function createNode() {
  const states = new Map<string, string>();
  const fake = fakeHost({
    files: { "/proc/self/mountinfo": MOUNT_TABLE },
    programs: {
      "systemd-run": ({ argv }) => {
        for (const [, id = ""] of argv.join(" ").matchAll(/ pause (\S+)/g)) {
          if (id === "unfreezable") return { exitCode: 1, stderr: "Job failed\n" };
          states.set(id, "paused");
        }
        return "";
      },
      runc: ({ argv }) => {
        const [verb, id = ""] = argv.slice(-2);
        if (!states.has(id)) return { exitCode: 1, stderr: 'level=error msg="container does not exist"\n' };
        if (verb === "resume") states.set(id, "running");
        return JSON.stringify({ id, status: states.get(id) });
      },
    },
  });
  const host: Host = { ...fake, files: { ...fake.files, readlink: async () => ok("42") } };
  function start(id: string, source = LOCAL, access = "rw"): void {
    const names = Object.entries({ "sandbox-namespace": "shop", "sandbox-name": "pod", "container-name": id });
    const annotations = Object.fromEntries(names.map(([key, name]) => [`io.kubernetes.cri.${key}`, name]));
    const mounts = [{ source: "proc" }, { source, options: ["rbind", "rprivate", access] }];
    fake.put(`${BUNDLES_DIRECTORY}/${id}/config.json`, JSON.stringify({ mounts, annotations }));
    states.set(id, "running");
  }
  async function pause(work: (signal: AbortSignal) => Promise<Result<unknown, AppError>>): Promise<unknown> {
    const result = await withPodsPaused(host, { directory: VOLUME, timeoutMs: 1000 }, work);
    return result.ok ? result.value.value : formatError(result.error);
  }
  return { fake, host, states, start, pause };
}

type TestNode = ReturnType<typeof createNode>;
const mustNotRun = (): never => expect.unreachable("the work ran without a pause");

test.each([
  ["a local volume", VOLUME, LOCAL, "inside"],
  ["a subPath", VOLUME, SUBPATH, "inside"],
  ["a hostPath to one file", VOLUME, `${VOLUME}/shop.db`, "inside"],
  ["another path to the same directory", "/srv/shop", "/var/srv/shop", "inside"],
  ["a volume on a disk below the directory", "/var/lib", SUBPATH, "inside"],
  ["the parent", VOLUME, "/var/lib/volumes", "above"],
  ["a parent on another filesystem", VOLUME, "/var", "above"],
  ["a longer name", VOLUME, `${VOLUME}2`, "unrelated"],
  ["the same name on another disk", VOLUME, "/mnt/other-disk", "unrelated"],
  ["the kubelet's directory", VOLUME, "/var/lib/kubelet", "unrelated"],
  ["the host's root", VOLUME, "/", "unrelated"],
])("a mount of %s is classified", async (_, directory, source, relation) => {
  const { host, start } = createNode();
  start("db", source);
  const user = { id: "db", name: "shop/pod/db", canWrite: true, mountsOnlyParent: relation === "above" };
  expect(await listDirectoryUsers(host, directory)).toEqual(ok(relation === "unrelated" ? [] : [user]));
});

test("only running writers are paused, and only during the work", async () => {
  const { start, states, pause } = createNode();
  start("db");
  start("reader", LOCAL, "ro");
  start("exited");
  states.set("exited", "stopped");
  expect(await pause(async () => ok([...states.values()]))).toEqual(["paused", "running", "stopped"]);
  expect([...states.values()]).toEqual(["running", "running", "stopped"]);
});

test("without a writer, no program runs and the work has no time limit", async () => {
  const { fake, host } = createNode();
  const work = (): Promise<Result<number, AppError>> => host.clock.sleep(5000).then(() => ok(7));
  expect(await withPodsPaused(host, { directory: VOLUME, timeoutMs: 1 }, work)).toEqual(ok({ value: 7, pausedMs: 0 }));
  expect(fake.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
});

test("the containers resume when the work fails, throws or hangs", async () => {
  const { start, states, pause } = createNode();
  start("db");
  expect([await pause(async () => fail("exec", "disk full")), states.get("db")]).toEqual(["disk full", "running"]);
  const thrown = await pause(() => Promise.reject(new Error("bug"))).catch(String);
  expect([thrown, states.get("db")]).toEqual(["Error: bug", "running"]);
  const signals: AbortSignal[] = [];
  expect(await pause((signal) => new Promise(() => void signals.push(signal)))).toContain("timed out after 1 s");
  expect([signals[0]?.aborted, states.get("db")]).toEqual([true, "running"]);
});

test("a container that cannot be frozen leaves no other container paused", async () => {
  const { start, states, pause } = createNode();
  start("db");
  start("unfreezable");
  expect(await pause(mustNotRun)).toContain("failed to pause shop/pod/db, shop/pod/unfreezable");
  expect(states.get("db")).toBe("running");
});

test.each<[string, (node: TestNode) => unknown]>([
  ["shop/pod/late started", ({ start }) => start("late")],
  ["shop/pod/db resumed or exited", ({ states }) => states.set("db", "running")],
  ["failed to resume", ({ fake }) => fake.programs.delete("runc")],
])("work that succeeded is reported as failed: %s", async (message, disturb) => {
  const node = createNode();
  node.start("db");
  expect(await node.pause(async () => ok(disturb(node)))).toContain(message);
});

test("a writer that starts and exits during the work fails it, even if nothing was paused", async () => {
  const { host, start, pause } = createNode();
  const outcome = await pause(async () => {
    start("job");
    for (let turn = 0; turn < 20; turn++) await host.clock.sleep(1);
    return host.files.remove(`${BUNDLES_DIRECTORY}/job`, { recursive: true });
  });
  expect(outcome).toContain("shop/pod/job started");
});

test.each<[string, (node: TestNode) => unknown]>([
  ["runc does not run it", ({ states }) => states.delete("db")],
  ['its state is "paused"', ({ states }) => states.set("db", "paused")],
  ["failed to read the state", ({ fake }) => fake.programs.delete("runc")],
  ["failed to read the mount table", ({ fake }) => fake.drop("/proc/self/mountinfo")],
  ["invalid JSON", ({ fake }) => fake.put(`${BUNDLES_DIRECTORY}/db/config.json`, "{")],
])("the pause is refused: %s", async (message, disturb) => {
  const node = createNode();
  node.start("db");
  disturb(node);
  expect(await node.pause(mustNotRun)).toContain(message);
});

test.each([
  ["corium-volumes", "helper-create-pvc-2", 0],
  ["corium-volumes", "helper-delete-pvc-1", 1],
  ["shop", "helper-create-pvc-2", 1],
])("the pod %s/%s counts as %d users of the volume pvc-1", async (namespace, pod, count) => {
  const { fake, host } = createNode();
  const annotations = { "io.kubernetes.cri.sandbox-namespace": namespace, "io.kubernetes.cri.sandbox-name": pod };
  fake.put(
    `${BUNDLES_DIRECTORY}/a/config.json`,
    JSON.stringify({ mounts: [{ source: "/var/lib/volumes" }], annotations }),
  );
  expect(await listDirectoryUsers(host, VOLUME)).toMatchObject({ value: { length: count } });
});
