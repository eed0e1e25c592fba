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
    problems: ["k0s: k0scontroller.service is not active"],
  });
  // A plain liveness check does not wait for any program.
  expect(await stopped.health()).toEqual({ status: "ok", role: "single", version: "1.2.3" });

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
