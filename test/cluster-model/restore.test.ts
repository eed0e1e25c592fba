/** Single cases of `cctl cluster apply --restore`. random-edits.test.ts also restores, with faults at random. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { APPLY_COMMAND, writeClusterFile } from "./cluster-file.ts";
import { powerOff, powerOn } from "./cluster.ts";
import { backUpCluster, replaceMachines } from "./lost-site.ts";
import { type ChooseFault, enrollMachines, runProcess } from "./process.ts";
import { type RunningCluster, createRunningCluster } from "./running-cluster.ts";

setDefaultTimeout(300_000);

const RESTORE = "--restore --powered-off m1,m2,m3";
const RECORD = "/home/ann/.corium/clusters/shop.json";
const HOUR_MS = 3_600_000;
const OTHER_CLUSTER = { name: "shop", id: "d".repeat(64) };

async function loseSite(options: Parameters<typeof createRunningCluster>[0] = {}) {
  const site = await createRunningCluster(options);
  const backup = await backUpCluster(site, site.file);
  await replaceMachines(site, site.file.entries);
  return { ...site, backup };
}

const hoursFromNow = ({ operator }: RunningCluster, hours: number): string =>
  new Date(operator.clock.nowMs() + hours * HOUR_MS).toISOString();

async function expectRefusal(site: RunningCluster, flags: string, message: string | RegExp): Promise<string> {
  const { status, output, events } = await site.apply(flags);
  expect([status, events]).toEqual([1, []]);
  expect(output).toMatch(message);
  return output;
}

const killAt =
  (wanted: string): ChooseFault =>
  ({ route, isWrite }) =>
    route === wanted && isWrite ? "kill-after" : undefined;

test("one plan and one question bring back three controllers and a worker", async () => {
  const site = await loseSite({ controllers: 3, workers: 1, hasMesh: true, hasVip: true });
  writeClusterFile(site, site.file);
  const { status, output } = await runProcess({ ...site, answers: ["y"] }, `${APPLY_COMMAND} --restore`);
  expect(status, output).toBe(0);
  expect(output.match(/plan for cluster/g)).toHaveLength(1);
  expect(output).toContain(`steps:
  1. restore the backup on m1
  2. remove the backup's Nodes of the lost workers: m4
  3. join the controllers, one at a time: m2, m3
  4. join the workers: m4
  5. wait until the backup's workload runs
`);
  expect(output).toContain(`m1: restored the cluster from ${site.backup}`);
  expect([...site.cluster.etcd]).toEqual(["m1", "m2", "m3"].map(site.machine));
  expect((await site.apply(RESTORE)).output).toContain("was restored earlier");
});

test("a worker that has survived learns the new controller's mesh key under the same question", async () => {
  const site = await createRunningCluster({ workers: 1, hasMesh: true });
  await backUpCluster(site, site.file);
  await replaceMachines(site, site.file.entries.slice(0, 1));
  const { status, output } = await site.apply(RESTORE);
  expect([status, output.match(/plan for cluster/g)?.length], output).toEqual([0, 1]);
  expect(site.machine("m2").stored?.document.wireguard[0]?.peers).toMatchObject([
    { publicKey: site.machine("m1").meshKey },
  ]);
});

test("the same command finishes after a kill at each of its writes", async () => {
  for (let killed = 0, isKilled = true; isKilled; killed += 1) {
    const site = await loseSite({ controllers: 2, workers: 1 });
    let writeCount = 0;
    const first = await site.apply(RESTORE, ({ isWrite }) =>
      isWrite && writeCount++ === killed ? "kill-after" : undefined,
    );
    isKilled = first.status === "killed";
    const { status, output } = await site.apply(RESTORE);
    expect([status, site.machine("m1").restore?.name], output).toEqual([0, site.backup]);
    if (!isKilled) expect(killed).toBeGreaterThan(8);
  }
});

test("the backup is uploaded again after a power loss, and an interrupted restore keeps its backup", async () => {
  const site = await loseSite();
  await site.apply(RESTORE, killAt("POST /v1/restore"));
  powerOff(site.cluster, site.machine("m1"));
  powerOn(site.machine("m1"));
  await backUpCluster(site, site.file, { at: hoursFromNow(site, 0.5) });
  expect((await site.apply("--restore")).output).toContain(`restored the cluster from ${site.backup}`);
});

describe("without --restore", () => {
  test("a restore that has started does not turn into a new cluster", async () => {
    const site = await loseSite();
    await site.apply(RESTORE, killAt("POST /v1/restore/prepare"));
    await expectRefusal(site, "", /m1 is restoring .*, so it does not create a cluster/);
  });
});

describe("a restore is refused", () => {
  test("while a controller of the file is in service", async () => {
    const site = await createRunningCluster({ controllers: 3 });
    await backUpCluster(site, site.file);
    await replaceMachines(site, site.file.entries.slice(0, 2));
    await expectRefusal(site, RESTORE, /still in service on m3[^]*cctl cluster recover m3/);
  });

  test("while a controller in the backup responds", async () => {
    const site = await createRunningCluster({});
    await backUpCluster(site, site.file);
    await runProcess(site, "forget m1 --yes");
    await replaceMachines(site, site.file.entries, site.file.entries[0]);
    await expectRefusal(site, RESTORE, "the old cluster is still running: m1");
  });

  test("while a controller responds that joined after the backup", async () => {
    const site = await createRunningCluster({});
    await backUpCluster(site, site.file);
    for (const machine of await enrollMachines(site, ["m2"])) site.file.entries.push({ machine, role: "controller" });
    await site.apply();
    await replaceMachines(site, site.file.entries, site.file.entries[1]);
    await expectRefusal(site, RESTORE, "the old cluster is still running: m2");
  });

  test("while a machine of the store's record responds without a status", async () => {
    const site = await createRunningCluster({ controllers: 2 });
    await backUpCluster(site, site.file, { controllers: [] });
    const [kept, old] = [site.machine("m1"), site.machine("m2")];
    await replaceMachines(site, site.file.entries.slice(1), site.file.entries[1]);
    site.cluster.etcd.delete(kept);
    Object.assign(kept, { isInService: false, stored: undefined });
    const { output, events } = await site.apply(RESTORE, ({ machine }) => (machine === old ? "error" : undefined));
    expect([output, events]).toEqual([expect.stringContaining("the old cluster is still running: m2"), []]);
  });

  test("with --yes, unless each unreachable controller is named as powered off", async () => {
    const site = await loseSite({ controllers: 2 });
    await expectRefusal(site, "--restore --powered-off m1", /not confirmed as powered off: m2[^]*--powered-off m2/);
  });

  test("if the workers that have survived belong to another cluster", async () => {
    const site = await createRunningCluster({ workers: 1 });
    const other = await backUpCluster(site, site.file, { cluster: OTHER_CLUSTER });
    await replaceMachines(site, site.file.entries.slice(0, 1));
    await expectRefusal(site, `${RESTORE} --backup ${other}`, "these workers belong to another: m2");
  });

  test("for a backup of a cluster with another name", async () => {
    const site = await loseSite();
    const other = await backUpCluster(site, site.file, { cluster: { ...OTHER_CLUSTER, name: "plant" } });
    await expectRefusal(site, `${RESTORE} --backup ${other}`, "is a backup of cluster plant");
  });
});

describe("the backup", () => {
  const plan = async (site: RunningCluster, flags = ""): Promise<string> =>
    (await site.apply(`${RESTORE} --dry-run ${flags}`)).output;

  test("is the newest one that is whole, of this cluster, and not renamed", async () => {
    const site = await loseSite();
    const { bucket } = site.cluster;
    const add = (hours: number, changes = {}) =>
      backUpCluster(site, site.file, { at: hoursFromNow(site, hours), ...changes });
    const [older, cut, renamed] = [await add(-5), await add(0.2), await add(0.3)];
    await add(-1, { cluster: OTHER_CLUSTER });
    bucket.set(cut, bucket.get(cut)?.subarray(0, -100) ?? new Uint8Array());
    bucket.set(renamed, bucket.get(older) ?? new Uint8Array());
    // The record shares no machine with the file, so nothing tells the two clusters apart.
    await expectRefusal(site, RESTORE, /several clusters have controllers with these names[^]*--backup NAME/);
    const { machines, ...rest } = JSON.parse(site.operator.text(RECORD) ?? "");
    site.operator.put(
      RECORD,
      JSON.stringify({ ...rest, machines: { m1: { ...machines.m1, address: site.machine("m1").host } } }),
    );
    const output = await plan(site);
    expect(output).toContain(`restore from ${site.backup} (s3://shop/)`);
    for (const line of [`passed over: ${cut}`, `passed over: ${renamed} was renamed`]) expect(output).toContain(line);
    expect(await plan(site, `--backup ${older}`)).toContain(`restore from ${older}`);
  });

  test("is not replaced by an older one because a download has failed", async () => {
    const site = await loseSite();
    await backUpCluster(site, site.file, { at: hoursFromNow(site, -5) });
    let hasFailed = false;
    const { status, events } = await site.apply(RESTORE, ({ route }) =>
      route.endsWith("stored/ID") && !hasFailed && (hasFailed = true) ? "error" : undefined,
    );
    expect([status, events]).toEqual([1, []]);
  });

  test("may be a file", async () => {
    const site = await loseSite();
    site.operator.put("shop.age", site.cluster.bucket.get(site.backup) ?? "");
    site.cluster.bucket.clear();
    await expectRefusal(site, RESTORE, /no backup of this cluster was found[^]*--backup FILE/);
    expect((await site.apply(`${RESTORE} --backup shop.age`)).output).toContain("restored the cluster from shop.age");
  });
});
