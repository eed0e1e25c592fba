/** Single cases of renewals, rotations and upgrades. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { powerOff, stopK0s } from "./cluster.ts";
import { MAINTENANCE } from "./maintenance.ts";
import { runProcess } from "./process.ts";
import { createRunningCluster } from "./running-cluster.ts";

setDefaultTimeout(120_000);

const RENEW = "pki renew-kubelet -f cluster.yaml";

test("a renewal stops at the first failure, and reports every machine in one object", async () => {
  const site = await createRunningCluster({ controllers: 3 });
  for (const machine of site.cluster.machines) machine.kubeletCertificate = "unrenewable";
  const { status, out, events } = await runProcess(site, `${RENEW} -o json`);
  expect([status, events.length]).toEqual([1, 1]);
  expect(JSON.parse(out)).toMatchObject({
    status: "failed",
    error: { message: expect.stringContaining("the renewal stopped at m1") },
    nodes: [{ name: "m1", status: "failed" }, { status: "untouched" }, { status: "untouched" }],
    machines: [{ name: "m1", health: { verdict: "unhealthy" }, drift: { state: "in-sync" } }, {}, {}],
  });
});

test("a renewal restarts no working controller while another one is off, even with an expired certificate", async () => {
  const site = await createRunningCluster({ controllers: 3 });
  site.machine("m1").kubeletCertificate = "expired";
  powerOff(site.cluster, site.machine("m3"));
  expect(await runProcess(site, RENEW)).toMatchObject({
    status: 1,
    events: [],
    output: expect.stringContaining("no heartbeat from m3"),
  });
});

test("a controller whose control plane is down is renewed only if its certificate has expired", async () => {
  const site = await createRunningCluster({ controllers: 2 });
  stopK0s(site.cluster, site.machine("m2"));
  site.machine("m1").kubeletCertificate = "expiring";
  expect(await runProcess(site, RENEW)).toMatchObject({ status: 1, events: [] });
  site.machine("m1").kubeletCertificate = "expired";
  expect(await runProcess(site, RENEW)).toMatchObject({ status: 0, events: [{ kind: "renewal sent" }] });
});

test("the dry run of a rotation fails if etcd cannot spare a controller", async () => {
  const site = await createRunningCluster({ controllers: 3 });
  await runProcess(site, "cluster sans m1 m2 m3 --add a.example.net --yes", ({ route, machine }) =>
    route.endsWith("confirm") && machine.name === "m2" ? "kill-before" : undefined,
  );
  await site.cluster.time.runUntil(site.cluster.time.sleep(3_600_000));
  stopK0s(site.cluster, site.machine("m1"));
  const { status, output } = await runProcess(site, "cluster sans m1 m2 m3 --add a.example.net --dry-run");
  expect([status, output]).toEqual([1, expect.stringContaining("no heartbeat from m1")]);
});

test("an interrupted rotation reports its progress beside JSON, and says how to go on", async () => {
  const site = await createRunningCluster({ controllers: 2 });
  const line = `${MAINTENANCE.names(site, site.file).command} --yes -o json`;
  const { out, output } = await runProcess(site, line, ({ isWrite }) => (isWrite ? "ctrl-c" : undefined));
  expect([out, output]).toEqual(["", expect.stringMatching(/restarting k0s.*rolls back by itself.*cctl cancel NODE/s)]);
  expect((await runProcess(site, line)).output).toContain("is still applying or rolling back a change");
  await site.cluster.time.runUntil(site.cluster.time.sleep(120_000));
  await runProcess(site, "cancel m1 --yes");
  expect((await runProcess(site, line)).status).toBe(0);
});

test("an upgrade of a cluster file prints its released list when it plans, fails and succeeds", async () => {
  const site = await createRunningCluster({ workers: 1 });
  const line = `${MAINTENANCE.upgrade(site, site.file).command} --yes -o json`;
  expect(JSON.parse((await runProcess(site, `${line} --dry-run`)).out)).toMatchObject([
    { outcome: "untouched" },
    { outcome: "untouched" },
  ]);
  const failed = await runProcess(site, line, ({ isWrite, machine }) =>
    isWrite && machine.name === "m2" ? "error" : undefined,
  );
  expect(JSON.parse(failed.out)).toMatchObject([{ outcome: "good" }, { outcome: "failed" }]);
  expect(JSON.parse((await runProcess(site, line)).out)).toMatchObject([{ outcome: "unchanged" }, { outcome: "good" }]);
});

test.each(["cluster shutdown", "cluster defrag"])(
  "%s --dry-run fails with one object if all machines are off",
  async (words) => {
    const site = await createRunningCluster({});
    powerOff(site.cluster, site.machine("m1"));
    const { status, out } = await runProcess(site, `${words} -f cluster.yaml --dry-run -o json`);
    expect([status, JSON.parse(out)]).toMatchObject([
      3,
      {
        status: "failed",
        error: { code: "unreachable" },
        changes: [],
        machines: [{ name: "m1", health: { verdict: "unknown" } }],
      },
    ]);
  },
);
