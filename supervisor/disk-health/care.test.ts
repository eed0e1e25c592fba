/**
 * Tests disk health checks against fakes of md's sysfs, fstrim and smartctl. test/qemu/disk-care.vm.test.ts uses the
 * real tools.
 */
import { describe, expect, test } from "bun:test";
import { formatPrometheusMetrics } from "../server/metrics.ts";
import { plainColorizer } from "../../cctl/output/printable.ts";
import { formatNodeStatus } from "../../cctl/output/status.ts";
import { createInMemoryState } from "../../state/open.ts";
import {
  markBootstrapped,
  createStatusTestHost,
  emptyStatusCollectors,
  createTestStatusService,
} from "../../test/support/status-fixture.ts";
import { readDiskHealthRecords } from "./records.ts";
import { readDiskHealthReport } from "./report.ts";
import { runDiskHealthChecks } from "./run.ts";
import { computeDiskMaintenanceDueTime, SCRUB_PERIOD_MS } from "./schedule.ts";
import { type ScrubTarget, advanceRaidScrubs } from "./scrub.ts";
import { pollSmartAndRecord } from "./smart.ts";
import { runDueFstrims } from "./trim.ts";

const uuidOf = (md: number): string => `0000000${md}:00000000:00000000:00000000`;
const data: ScrubTarget = { array: "data", uuids: [uuidOf(0)] };
const disk = (name: string, serial = "S1") => new Map([[name, { serial, sizeBytes: 1 }]]);

function setUp() {
  const [host, state] = [createStatusTestHost(), createInMemoryState()];
  markBootstrapped(state);
  const care = { host, state, machineId: "m1", bootId: "first", signal: new AbortController().signal };
  const show = (md: number, files: Readonly<Record<string, string | number>>): void => {
    for (const [name, value] of Object.entries(files)) host.put(`/sys/block/md${md}/md/${name}`, `${value}\n`);
  };
  for (const md of [0, 1]) {
    show(md, { uuid: uuidOf(md), level: "raid1", sync_action: "idle", last_sync_action: "check", degraded: 0 });
    show(md, { resync_start: "none", array_state: "clean", "dev-sda/errors": 0 });
  }
  const written: string[] = [];
  host.programs.set("tee", ({ argv: [, path = ""], stdinText }) => {
    written.push(`${path.split("/")[3]} ${stdinText.trim()}`);
    host.put(path, stdinText);
    return "";
  });
  const wait = (): void => host.setNow(host.clock.nowMs() + SCRUB_PERIOD_MS);
  return {
    host,
    state,
    care,
    show,
    written,
    wait,
    end: (md: number, mismatches = 0) => show(md, { sync_action: "idle", sync_min: 0, mismatch_cnt: mismatches }),
    told: () => state.events.last().flatMap(({ kind, severity }) => (severity === "info" ? [] : `${severity} ${kind}`)),
    last: () => readDiskHealthRecords(state, "scrubs")[0]?.last,
    status: (disks = disk("sda")) =>
      createTestStatusService(state, {
        collectors: { ...emptyStatusCollectors, care: () => readDiskHealthReport(state, async () => disks) },
      }).node(),
    begin: async (target = data) => {
      expect(await advanceRaidScrubs(care, [target])).toBe(false);
      wait();
      return advanceRaidScrubs(care, [target]);
    },
  };
}

describe("scheduling", () => {
  test("spreads nodes installed at the same time over all days of the period", () => {
    const days = Array.from({ length: 300 }, (_, id) =>
      computeDiskMaintenanceDueTime(String(id), SCRUB_PERIOD_MS, 0).slice(0, 10),
    );
    expect(new Set(days).size).toBe(28);
  });

  test("does not postpone the next run after the clock was years ahead", () => {
    expect(computeDiskMaintenanceDueTime("m", SCRUB_PERIOD_MS, 0, "2090-01-01T00:00:00Z")).toBe(
      computeDiskMaintenanceDueTime("m", SCRUB_PERIOD_MS, 0),
    );
  });
});

describe("scrubs", () => {
  test("scrubs the node's own array, skips a foreign one and reports the result", async () => {
    const { host, state, care, show, end, wait, written, told, status } = setUp();
    state.owned.put({ kind: "raid", name: "data", uuid: uuidOf(0), disks: [] });
    show(0, { level: "raid5", "dev-sda/errors": 8, "dev-sda/bad_blocks": "100 8\n900 16" });
    const clock = { ...host.clock, sleep: async () => end(0, 64) };
    const run = () => runDiskHealthChecks({ ...care, host: { ...host, clock } }, {}, async () => new Map());
    await run();
    wait();
    await run();
    await run();
    expect(written).toEqual(["md0 0", "md0 check"]);
    expect(told()).toEqual(["error array-mismatch", "error array-unreadable", "warning array-unreadable"]);
    expect(formatNodeStatus(await status(), plainColorizer)).toContain(
      "data, last 2026-01-29: 64 mismatched, 24 unreadable, 8 corrected",
    );
    expect(formatPrometheusMetrics(await status())).toContain('corium_scrub_unreadable_sectors{array="data"} 24\n');
  });

  test.each([{ degraded: 1 }, { resync_start: 0 }, { array_state: "readonly" }, { sync_action: "recover" }])(
    "does not start a scrub with %j",
    async (files) => {
      const { show, begin, written } = setUp();
      show(0, files);
      await begin();
      expect(written).toEqual([]);
    },
  );

  test.each([{ degraded: 1 }, { sync_min: 800 }, { last_sync_action: "recover" }, { "dev-sdc/errors": 0 }])(
    "a check that ended with %j does not count as finished",
    async (files) => {
      const { care, show, begin, last } = setUp();
      expect(await begin()).toBe(true);
      show(0, { sync_action: "idle", ...files });
      await advanceRaidScrubs(care, [data]);
      expect(last()).toBeUndefined();
    },
  );

  test("resumes from the checkpoint after a reboot and keeps the mismatch count", async () => {
    const { care, show, begin, end, last, written } = setUp();
    await begin();
    show(0, { sync_completed: "800 / 9000", mismatch_cnt: 128 });
    await advanceRaidScrubs(care, [data]);
    end(0);
    await advanceRaidScrubs({ ...care, bootId: "second" }, [data]);
    expect(written.slice(2)).toEqual(["md0 800", "md0 check"]);
    end(0, 256);
    await advanceRaidScrubs({ ...care, bootId: "second" }, [data]);
    expect(last()?.mismatchedSectors).toBe(384);
  });

  test("pauses while another array rebuilds and resumes afterwards", async () => {
    const { care, show, begin, end, written } = setUp();
    await begin();
    show(1, { sync_action: "recover" });
    expect(await advanceRaidScrubs(care, [data])).toBe(false);
    end(1);
    await advanceRaidScrubs(care, [data]);
    expect(written.slice(2)).toEqual(["md0 idle", "md0 0", "md0 check"]);
  });

  test("sums mismatches over the system arrays and warns only when the count grows", async () => {
    const { care, begin, end, last, told } = setUp();
    const system: ScrubTarget = { array: "system", uuids: [uuidOf(0), uuidOf(1)], isAssumedClean: true };
    for (const [each, warnings] of [
      [128, 0],
      [128, 0],
      [256, 1],
    ] as const) {
      await begin(system);
      for (const md of [0, 1]) {
        end(md, each);
        await advanceRaidScrubs(care, [system]);
      }
      expect([last()?.mismatchedSectors, told().length]).toEqual([2 * each, warnings]);
    }
  });

  test("reports only once that the kernel refused a check", async () => {
    const { host, care, begin, told } = setUp();
    host.programs.set("tee", () => ({ exitCode: 1, stderr: "busy" }));
    await begin();
    await advanceRaidScrubs(care, [data]);
    expect(told()).toEqual(["warning array-scrub-failed"]);
  });
});

test("trims each mounted filesystem once per period and warns only on failure", async () => {
  const { host, state, care, wait, told } = setUp();
  const fstrimResults = new Map([
    ["/ssd", { stdout: "/ssd: 1 MiB (1048576 bytes) trimmed\n" }],
    ["/hdd", { exitCode: 1, stderr: "fstrim: /hdd: the discard operation is not supported\n" }],
    ["/bad", { exitCode: 1, stderr: "fstrim: /bad: FITRIM ioctl failed: Input/output error\n" }],
  ]);
  host.programs.set("findmnt", () =>
    JSON.stringify({ filesystems: [...fstrimResults.keys()].map((target) => ({ target })) }),
  );
  host.programs.set("fstrim", ({ argv }) => fstrimResults.get(argv[2] ?? "") ?? "");
  const points = [...fstrimResults.keys(), "/unmounted"];
  await runDueFstrims(care, points);
  wait();
  await runDueFstrims(care, points);
  await runDueFstrims(care, points);
  expect(readDiskHealthRecords(state, "trims")).toMatchObject([
    { state: "trimmed", last: { trimmedBytes: 1048576 } },
    { state: "unsupported" },
    { state: "failed" },
    { state: "waiting" },
  ]);
  expect(told()).toEqual(["warning trim-failed"]);
});

describe("SMART", () => {
  const FAILING = { exitCode: 8, stdout: '{"smart_status":{"passed":false}}' };

  test("reports a failing disk once, even if its device name changes, and stays degraded until it is removed", async () => {
    const { host, care, told, status } = setUp();
    host.programs.set("smartctl", () => FAILING);
    for (const disks of [disk("sda"), disk("vda", "other"), disk("sdb")]) await pollSmartAndRecord(care, disks);
    expect(told()).toEqual(["error disk-failing"]);
    const node = await status(disk("sdc"));
    expect(node.health.verdict).toBe("degraded");
    expect(formatPrometheusMetrics(node)).toContain(
      'corium_disk_health{device="/dev/sdc",serial="S1",health="failing"} 1',
    );
    expect((await status(new Map())).health.verdict).toBe("degraded");
    expect((await status(disk("sdb", "new"))).health.verdict).toBe("healthy");
  });

  test("does not wake a sleeping disk and keeps its last health result", async () => {
    const { host, care, status } = setUp();
    host.put("/sys/block/sda/device/vendor", "ATA     \n");
    host.put("/sys/block/sda/queue/rotational", "1\n");
    for (const output of [FAILING, { exitCode: 3 }]) {
      host.programs.set("smartctl", () => output);
      await pollSmartAndRecord(care, disk("sda"));
    }
    expect(host.calls.at(-1)).toEndWith("--nocheck=standby,3 --device=sat /dev/sda");
    expect((await status()).storage.care?.disks).toMatchObject([{ silence: "asleep", last: { health: "failing" } }]);
  });

  test("tracks the health of two disks with the same serial separately", async () => {
    const { host, care, status } = setUp();
    host.programs.set("smartctl", ({ argv }) =>
      argv.includes("/dev/sdb") ? FAILING : '{"smart_status":{"passed":true}}',
    );
    const disksWithSameSerial = new Map([...disk("sda"), ...disk("sdb")]);
    await pollSmartAndRecord(care, disksWithSameSerial);
    expect((await status(disksWithSameSerial)).storage.care?.disks.map(({ last }) => last?.health)).toEqual([
      "passed",
      "failing",
    ]);
  });
});
