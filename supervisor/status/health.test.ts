import { expect, test } from "bun:test";

import { createInMemoryState } from "../../state/open.ts";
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
