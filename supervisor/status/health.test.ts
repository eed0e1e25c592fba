import { expect, test } from "bun:test";

import { writeLeaseRecord } from "../../provision/kept-address/record.ts";
import { createInMemoryState } from "../../state/open.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import {
  markBootstrapped,
  createStatusTestHost,
  statusTestPaths,
  createTestStatusService,
} from "../../test/support/status-fixture.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { createK0sWatcher } from "../system/k0s-watch.ts";

test.each([
  ["single", "k0scontroller.service"],
  ["worker", "k0sworker.service"],
] as const)("the plain health of a %s node follows %s, and runs no program", async (role, unit) => {
  const state = createInMemoryState();
  markBootstrapped(state, role === "worker" ? "role: worker\njoin: { tokenFrom: { file: /token } }\n" : undefined);
  const host = createStatusTestHost({ units: { [unit]: { activeState: "active" } } });
  const readKnown = createCurrentDocumentReader(state);
  const watcher = createK0sWatcher({ host, emit() {}, document: () => readKnown()?.document });
  const service = createTestStatusService(state, { host, isK0sDown: watcher.isDown });
  async function expectStatus(status: "ok" | "degraded"): Promise<void> {
    await watcher.round();
    const calls = host.calls.length;
    expect([await service.health(), host.calls.length]).toEqual([{ status, role, version: "1.2.3" }, calls]);
  }
  await expectStatus("ok");
  await host.systemd.stop(unit);
  await expectStatus("degraded");
  await host.systemd.start(unit);
  await expectStatus("ok");
});

test("the plain health is degraded while a watch reports a fault", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  const healthProblems = () => [{ code: "workloads-unknown", cause: "connection refused" } as const];
  expect((await createTestStatusService(state, { healthProblems }).health()).status).toBe("degraded");
});

test("reports unhealthy when k0s is down or the state disk is full", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  expect(await createTestStatusService(state).health(true)).toMatchObject({
    status: "ok",
    verdict: "healthy",
    problems: [],
  });
  const stopped = createTestStatusService(state, {
    host: createStatusTestHost({ units: { "k0scontroller.service": { activeState: "failed" } } }),
  });
  expect(await stopped.health(true)).toMatchObject({
    status: "degraded",
    verdict: "unhealthy",
    problems: [expect.stringMatching(/^k0s: k0scontroller.service is not active; see why in `cctl logs/)],
  });

  const statusWithFreeBytes = (avail: number) => {
    const filesystems = [
      { target: statusTestPaths.stateDir, source: "/dev/vda7", fstype: "ext4", size: 2 ** 30, avail },
    ];
    const programs = { findmnt: () => JSON.stringify({ filesystems }) };
    return createTestStatusService(state, { host: createStatusTestHost({ programs, freeBytes: () => avail }) });
  };
  const full = await statusWithFreeBytes(4096).health(true);
  expect(full).toMatchObject({ status: "degraded", verdict: "unhealthy" });
  expect(full.problems?.[0]).toContain("the state partition is full");
  expect((await statusWithFreeBytes(2 ** 29).health(true)).verdict).toBe("healthy");
});

test("reports a clock that has jumped back as a clock problem", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  const host = createStatusTestHost({ nowMs: Date.UTC(2000, 0, 1) });
  state.meta.raiseTimeFloor(Date.UTC(2026, 0, 1));
  const { problems } = await createTestStatusService(state, { host }).health(true);
  state.meta.set("time-floor-ms", String(host.clock.nowMs() + 30_000));
  expect((await createTestStatusService(state, { host }).health(true)).problems).toEqual([]);
  expect(problems).toEqual([
    expect.stringMatching(/^clock: the time 2000-01-01.* is before the last confirmed time 2026-01-01/),
  ]);
});

test("a node that keeps its old address is degraded, with one check that fits on the console", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  const host = createStatusTestHost();
  const own = { link: "eth0", address: "192.0.2.11", prefix: 24 };
  const kept = { lease: "192.168.100.111", members: [] };
  await writeLeaseRecord(host, statusTestPaths, { ...own, mac: "", members: [], isAlone: false, kept });
  const { health, keptAddress } = await createTestStatusService(state, { host }).node();
  const failed = health.checks.filter(({ ok }) => !ok);
  expect([health.verdict, keptAddress]).toEqual(["degraded", { ...own, lease: kept.lease }]);
  expect(failed).toMatchObject([{ code: "network-changed", fix: expect.stringContaining("--move all") }]);
  expect(`health: degraded: ${failed[0]?.summary}`).toMatch(/^(?=.{1,80}$).*192\.168\.100\.111/);
});

test("the reason why an address is not kept replaces the usual report of a lost address", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  recordBaseline(state, "role: single\n", { addresses: { nodeIp: "203.0.113.11" } });
  const healthProblems = () => [{ code: "address-lost", cause: "not kept", fix: "wait" } as const];
  const { problems } = await createTestStatusService(state, { healthProblems }).health(true);
  expect(problems).toEqual(["address: not kept; wait"]);
});
