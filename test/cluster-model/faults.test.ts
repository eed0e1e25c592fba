/** Single cases of bad luck during `cctl cluster apply`. Every run is also checked against invariants.ts. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { powerOff, powerOn } from "./cluster.ts";
import { type ChooseFault, type Fault, enrollMachines, runProcess } from "./process.ts";
import { createRunningCluster } from "./running-cluster.ts";

setDefaultTimeout(120_000);

/** Has each fault strike in turn, at the next request other than a dry run that matches, such as `confirm on m2`. */
function strike(...faults: (readonly [request: string, fault: Fault])[]): ChooseFault {
  return ({ route, machine, isWrite }) =>
    (isWrite || route.startsWith("GET")) && `${route} on ${machine.name}`.endsWith(faults[0]?.[0] ?? "never")
      ? faults.shift()?.[1]
      : undefined;
}

test.each(["time", "patch"] as const)("sends a lost confirmation of a %s change again", async (setting) => {
  const { file, apply } = await createRunningCluster({ controllers: 2 });
  file.revisions[setting] += 1;
  expect((await apply("", strike(["confirm on m2", "lost-request"]))).status).toBe(0);
});

test("rolls no controller back while another one may be about to restart", async () => {
  const { file, apply } = await createRunningCluster({ controllers: 3 });
  file.revisions.altName += 1;
  const { output } = await apply("", strike(["POST /v1/config on m2", "lost-response"], ["ID on m2", "error"]));
  expect(output).toContain("m1: configuration rolls back automatically within 30m (m2 may be restarting)");
  expect(output).toContain("m2: configuration unknown");
});

test("rolls no further controller back after a cancellation whose response was lost", async () => {
  const { file, apply } = await createRunningCluster({ controllers: 3 });
  file.revisions.altName += 1;
  const { output } = await apply("", strike(["POST /v1/config on m3", "error"], ["cancel on m1", "lost-response"]));
  expect(output).toContain("m2: configuration rolls back automatically within 30m (m1 may be restarting)");
});

test.each([
  ["cordon on m1", "m2: cordoned if the request arrived"],
  ["remove-node on m1", "m2: drained; reset; removal may have started"],
  ["POST /v1/config on m1", "m1: secrets stored if the request arrived"],
])("admits an interrupted %s in its last lines", async (request, line) => {
  const { file, apply, deleteFromFile, cluster } = await createRunningCluster({ workers: 2 });
  file.revisions.registry += 1;
  deleteFromFile("m2");
  const isDue = (): boolean => !request.startsWith("remove") || cluster.time.nowMs() - stoppedAtMs() > 40_000;
  const stoppedAtMs = (): number => cluster.machines[1]?.stoppedAtMs ?? Infinity;
  const fault = strike([request, "ctrl-c"]);
  expect((await apply("--remove m2", (sent) => (isDue() ? fault(sent) : undefined))).output).toContain(line);
});

test("admits an interrupted rollback of an earlier run's change", async () => {
  const { file, apply } = await createRunningCluster({});
  file.revisions.time += 1;
  await apply("", strike(["confirm on m1", "kill-before"]));
  const { output } = await apply("", strike(["cancel on m1", "ctrl-c"]));
  expect(output).toContain("m1: unconfirmed change rolled back if the request arrived");
});

test("keeps the drain in the record of a machine that joins again", async () => {
  const { file, apply } = await createRunningCluster({ workers: 2 });
  for (const entry of file.entries.slice(2)) entry.role = "controller";
  const { output } = await apply("--replace m3");
  expect(output).toContain("m3: drained; reset; removed from the cluster; joined the cluster");
});

test("removes a machine that still has the unconfirmed change of a killed run", async () => {
  const { file, apply, deleteFromFile } = await createRunningCluster({ workers: 1 });
  file.revisions.time += 1;
  await apply("", strike(["confirm on m1", "kill-before"]));
  deleteFromFile("m2");
  expect((await apply("--remove m2")).status).toBe(0);
});

test("takes a machine that a killed run removed out of the mesh, also while another is skipped", async () => {
  const { apply, deleteFromFile, cluster, machine } = await createRunningCluster({ workers: 2, hasMesh: true });
  for (const name of ["m2", "m3"]) powerOff(cluster, machine(name));
  deleteFromFile("m2");
  await apply("--remove m2 --skip m3", strike(["remove-node on m1", "kill-after"]));
  expect((await apply("--remove m2 --skip m3")).status).toBe(0);
});

test("does not forget a removal that has to wait for a join", async () => {
  const { file, apply, deleteFromFile } = await createRunningCluster({ workers: 2 });
  for (const entry of file.entries.slice(2)) entry.role = "controller";
  await apply("--replace m3", strike(["POST /v1/config on m3", "kill-after"]));
  deleteFromFile("m2");
  expect((await apply("--remove m2", strike(["upgrade/cluster on m1", "error"]))).status).toBe(0);
});

test("names a machine that got its join token before an interruption", async () => {
  const { file, apply } = await createRunningCluster({ workers: 1 });
  for (const entry of file.entries.slice(1)) entry.role = "controller";
  await apply("--replace m2", strike(["POST /v1/config on m2", "kill-after"]));
  const { output } = await apply("", strike(["POST /v1/config on m2", "ctrl-c"]));
  expect(output).toContain("m2: has its document, and is not in service yet");
});

test("gives only a hint that works if a new controller has a member's name and a shared setting changes", async () => {
  const site = await createRunningCluster({ controllers: 2 });
  site.deleteFromFile("m2");
  for (const machine of await enrollMachines(site, ["m2"])) site.file.entries.push({ machine, role: "controller" });
  site.file.revisions.manifest += 1;
  const { output } = await site.apply();
  expect(output.match(/(?<=cctl cluster apply -f cluster.yaml).*/g)).toEqual([" --replace m2"]);
  expect((await site.apply("--replace m2")).status).toBe(0);
});

test("advises starting the only controller that stays, and no restore, if it is skipped", async () => {
  const { apply, deleteFromFile, cluster, machine } = await createRunningCluster({ workers: 2 });
  powerOff(cluster, machine("m1"));
  deleteFromFile("m2");
  expect((await apply("--remove m2 --skip m1")).output).toContain("hint: start a controller and leave out --skip");
  powerOn(machine("m1"));
  expect((await apply("--remove m2")).status).toBe(0);
});

test("treats a skipped controller as one although the file makes it a worker", async () => {
  const { file, apply } = await createRunningCluster({ controllers: 3 });
  for (const entry of file.entries.slice(2)) entry.role = "worker";
  file.revisions.manifest += 1;
  expect((await apply("--replace m3 --skip m3")).output).toContain("hint: start m3 and leave out --skip");
  expect((await apply("--replace m3")).status).toBe(0);
});

test("gives a dead machine's local name to its successor, although the run that removed it was killed", async () => {
  const site = await createRunningCluster({ workers: 1 });
  powerOff(site.cluster, site.machine("m2"));
  site.deleteFromFile("m2");
  for (const machine of await enrollMachines(site, ["m2"])) site.file.entries.push({ machine, role: "worker" });
  await site.apply("--replace m2", strike(["remove-node on m1", "kill-after"]));
  expect((await site.apply("--replace m2")).status).toBe(0);
  const { output } = await runProcess(site, "nodes --offline");
  expect(output.match(/^m2 +[\d.]+/gm)).toEqual([expect.stringContaining(site.machine("m2").host)]);
});

test("does not advise wiping a machine that a killed run has reset for its new role", async () => {
  const { file, apply } = await createRunningCluster({ workers: 1 });
  for (const entry of file.entries.slice(1)) entry.role = "controller";
  await apply("--replace m2", strike(["remove-node on m1", "kill-before"]));
  const { status, output } = await apply("--replace m2");
  expect([status, output]).toEqual([0, expect.stringContaining("it has been reset, but is still a member")]);
  expect(output).not.toContain("wipe");
});

test("says what it waits for when a machine falls silent during its reset", async () => {
  const { apply, deleteFromFile } = await createRunningCluster({ workers: 1 });
  deleteFromFile("m2");
  const { output } = await apply("--remove m2", strike(["operations/ID on m2", "lost-request"]));
  expect(output).toMatch(/m2 +waiting for it to respond again/);
});

const RESTARTS = [
  ["altName", "POST /v1/config on m3"],
  ["patch", "confirm on m3"],
] as const;
const UNTRUE = /rolling back|did not come back up|fix the file/;

test.each(RESTARTS)(
  "blames nothing after Ctrl-C in a change of %s, and the rerun finishes it",
  async (setting, request) => {
    const { file, apply } = await createRunningCluster({ controllers: 3 });
    file.revisions[setting] += 1;
    const { output } = await apply("", strike([request, "ctrl-c"]));
    expect(output).not.toMatch(UNTRUE);
    expect(output).toMatch(/cctl: interrupted.*rolls back.*hint: run the same command again to continue\n$/s);
    expect((await apply()).status).toBe(0);
  },
);

test.each([
  [...RESTARTS[0], 3_600_000, "m3 stopped responding"],
  [...RESTARTS[1], 3_600_000, "m3 stopped responding"],
  [...RESTARTS[1], 23_000, "the connection to m3 broke"],
])(
  "does not blame a change of %s for a power loss after %s that lasts %d ms",
  async (setting, request, offMs, message) => {
    const { file, apply, cluster, machine } = await createRunningCluster({ controllers: 3 });
    const cutPower = async (): Promise<void> => {
      await cluster.time.sleep(10_000);
      powerOff(cluster, machine("m3"));
      await cluster.time.sleep(offMs);
      powerOn(machine("m3"));
    };
    file.revisions[setting] += 1;
    const isDue = strike([request, "error"]);
    const { output } = await apply("", (sent) => void (isDue(sent) && cutPower()));
    expect(output).not.toMatch(UNTRUE);
    expect(output).toContain(message);
    powerOn(machine("m3"));
    expect((await apply()).status).toBe(0);
  },
);
