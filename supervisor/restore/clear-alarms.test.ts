import { expect, test } from "bun:test";
import { RESTORE_CLEANUP_STEP, RESTORE_UNPACK_STEP } from "../../provision/first-boot/restore-plan.ts";
import { createInMemoryState } from "../../state/open.ts";
import { beginOperation } from "../../state/runner.ts";
import { createFakeEtcd, fillFakeEtcd, joinFakeEtcd } from "../../test/support/fake-etcd.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createRestoredAlarmClearer } from "./clear-alarms.ts";

async function setUpRestore(freeBytes = 2 ** 40) {
  const [host, state, etcd] = [fakeHost({ freeBytes: () => freeBytes }), createInMemoryState(), createFakeEtcd()];
  await joinFakeEtcd(etcd, host);
  fillFakeEtcd(etcd);
  const steps = [RESTORE_UNPACK_STEP, RESTORE_CLEANUP_STEP];
  const begun = beginOperation({ host, state, version: "1" }, "restore", { kind: "local" }, steps);
  if (!begun.ok) throw new Error("another operation is running");
  begun.value.onStep(RESTORE_UNPACK_STEP, "done");
  const events = () => state.events.last().map(({ message }) => message);
  return { etcd, run: begun.value, poll: createRestoredAlarmClearer({ host, state }), events };
}
type Restore = Awaited<ReturnType<typeof setUpRestore>>;

test("clears every alarm of the backup, including those of members that are gone", async () => {
  const { etcd, poll, events } = await setUpRestore();
  etcd.alarms = [...etcd.alarms, { memberId: "8", name: "NOSPACE" }, { memberId: "9", name: "CORRUPT" }];
  await poll();
  expect([etcd.alarms, events()]).toEqual([[], ["cleared the restored etcd's alarm NOSPACE and CORRUPT"]]);
});

test.each<[string, (restore: Restore) => unknown]>([
  ["before the backup is in place", ({ run }) => run.onStep(RESTORE_UNPACK_STEP, "running")],
  ["during a rollback", ({ run }) => run.onStep(RESTORE_CLEANUP_STEP, "failed")],
  ["after a failed restore", ({ run }) => run.fail("k0s exited")],
  ["once another controller has joined", ({ etcd }) => joinFakeEtcd(etcd, fakeHost())],
])("leaves etcd alone %s", async (_, prepare) => {
  const restore = await setUpRestore();
  await prepare(restore);
  await restore.poll();
  expect(restore.etcd.changes).toEqual([]);
});

test("names the way on if the live data exceeds the quota, and does not try again at once", async () => {
  const { etcd, poll, events } = await setUpRestore();
  etcd.liveMiB = 100;
  await poll();
  await poll();
  expect(etcd.changes).toEqual(["n1 compaction", "n1 defragment"]);
  expect(events()).toEqual([expect.stringContaining('quota-backend-bytes to "268435456"')]);
});

test("does not defragment without disk space for a copy", async () => {
  const { etcd, poll, events } = await setUpRestore(1024);
  await poll();
  expect(etcd.changes).toEqual(["n1 compaction"]);
  expect(events()).toEqual([expect.stringContaining("needs 74 MiB in /var/lib/k0s/etcd, but only 1 KiB is free")]);
});
