import { expect, test } from "bun:test";
import type { DatastoreAnswer } from "../../api/datastore.ts";
import { createInMemoryState } from "../../state/open.ts";
import { createFakeEtcd, fillFakeEtcd, joinFakeEtcd } from "../../test/support/fake-etcd.ts";
import { createStatusTestHost, createTestStatusService, markBootstrapped } from "../../test/support/status-fixture.ts";
import { formatPrometheusMetrics } from "../server/metrics.ts";
import { createDatastoreWatcher } from "./datastore-watch.ts";

async function setUpController(type: DatastoreAnswer["type"] = "etcd") {
  const [host, state, etcd] = [createStatusTestHost({ nowMs: Date.now() }), createInMemoryState(), createFakeEtcd()];
  const member = await joinFakeEtcd(etcd, host);
  markBootstrapped(state, "role: controller\n");
  const members = ["n1", "n2", "n3"].map((name) => ({ name, address: name, up: name !== "n3" }));
  const { round, datastore, healthProblems } = createDatastoreWatcher({
    host,
    state,
    type: () => type,
    etcd: () => ({ members, quorum: 2, quorumMargin: 0 }),
    memoryPath: "/run/corium/datastore.json",
    emit: () => {},
  });
  const poll = async () => {
    await host.clock.sleep(60_000);
    await round();
    return createTestStatusService(state, { host, datastore, healthProblems }).node();
  };
  return { host, etcd, member, poll, severities: () => state.events.last().map(({ severity }) => severity) };
}

test("warns at 80% of the quota, is unhealthy under the alarm, and reports each change once", async () => {
  const { etcd, member, poll, severities } = await setUpController();
  member.sizeMiB = 79;
  expect((await poll()).health.verdict).toBe("healthy");
  for (member.sizeMiB of [80, 81]) expect((await poll()).health.verdict).toBe("degraded");
  fillFakeEtcd(etcd);
  const node = await poll();
  expect(node.health.verdict).toBe("unhealthy");
  expect(node.health.checks).toContainEqual(
    expect.objectContaining({
      name: "datastore alarm",
      ok: false,
      message:
        "etcd has reached its quota and refuses all writes (alarm NOSPACE); this member has 100 MiB of 100 MiB (100%), 10 MiB in use",
      fix: "run `cctl cluster defrag n1 n2`",
    }),
  );
  expect(formatPrometheusMetrics(node).match(/^corium_datastore.*/gm)).toEqual([
    'corium_datastore_size_bytes{type="etcd"} 104857600',
    'corium_datastore_in_use_bytes{type="etcd"} 10485760',
    'corium_datastore_quota_bytes{type="etcd"} 104857600',
    'corium_datastore_alarm{alarm="NOSPACE"} 1',
    'corium_datastore_alarm{alarm="CORRUPT"} 0',
  ]);
  [member.sizeMiB, etcd.alarms] = [10, []];
  expect([(await poll()).health.verdict, severities()]).toEqual(["healthy", ["warning", "error", "info"]]);
});

test("stays unhealthy while etcd restarts under an alarm", async () => {
  const { etcd, member, poll } = await setUpController();
  etcd.alarms = [{ memberId: "2", name: "CORRUPT" }];
  await poll();
  member.isUp = false;
  const { health, datastore } = await poll();
  expect([health.verdict, datastore]).toEqual(["unhealthy", undefined]);
});

test("is degraded when a running member's alarms have been unknown for two minutes", async () => {
  const { member, poll } = await setUpController();
  member.isUp = false;
  const nodes = [await poll(), await poll(), await poll()];
  expect(nodes.map(({ health }) => health.verdict)).toEqual(["healthy", "healthy", "degraded"]);
});

test("clears only its own alarm, and only after its quota was raised", async () => {
  const { etcd, member, poll } = await setUpController();
  fillFakeEtcd(etcd);
  etcd.alarms = [...etcd.alarms, { memberId: "2", name: "NOSPACE" }];
  for (member.sizeMiB of [100, 10, 100]) await poll();
  expect(etcd.changes).toEqual([]);
  member.quotaMiB = 256;
  await poll();
  expect(etcd.alarms).toEqual([{ memberId: "2", name: "NOSPACE" }]);
});

test("reports no quota if it is turned off", async () => {
  const { member, poll } = await setUpController();
  member.quotaMiB = -1;
  const { health, datastore } = await poll();
  expect([health.verdict, datastore?.type, datastore?.quotaBytes]).toEqual(["healthy", "etcd", undefined]);
});

test("reports SQLite's size with its write-ahead log", async () => {
  const { host, poll } = await setUpController("sqlite");
  host.put("/var/lib/k0s/db/state.db", "12345");
  host.put("/var/lib/k0s/db/state.db-wal", "123");
  expect((await poll()).datastore).toEqual({ type: "sqlite", sizeBytes: 8, alarms: [] });
});
