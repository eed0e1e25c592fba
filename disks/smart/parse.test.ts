/**
 * These samples are handwritten in the format of smartctl 7. The real program runs in test/qemu/disk-care.vm.test.ts.
 */
import { expect, test } from "bun:test";
import { parseSmartctl } from "./parse.ts";

const parsed = (output: object, exitCode = 0) => parseSmartctl({ exitCode, stdout: JSON.stringify(output) });
const ata = (passed: boolean, id: number, name: string, raw: string, when = "") => ({
  smart_status: { passed },
  ata_smart_attributes: { table: [{ id, name, when_failed: when, raw: { string: raw } }] },
});
const nvme = (bits: number) => ({
  smart_status: { passed: bits === 0 },
  nvme_smart_health_information_log: { critical_warning: bits },
});

test("ATA: the attribute that failed is named, and pending sectors are a warning", () => {
  expect(parsed(ata(false, 5, "Reallocated_Sector_Ct", "1900 (0 7)", "now"), 24)).toEqual({
    health: "failing",
    reasons: ["Reallocated_Sector_Ct has reached its threshold"],
    reallocatedSectors: 1900,
  });
  expect(parsed(ata(true, 197, "Current_Pending_Sector", "8"))).toMatchObject({
    health: "warning",
    unreadableSectors: 8,
  });
});

test("ATA: past failures and vendor-specific uses of an attribute ID are not warnings", () => {
  expect(parsed(ata(true, 197, "Not_In_Use", "8", "past"), 96)).toEqual({ health: "passed", reasons: [] });
});

test("NVMe: high temperature alone is a warning, not a failure", () => {
  expect([0, 2, 3, 4, 128].map((bits) => parsed(nvme(bits)))).toMatchObject(
    ["passed", "warning", "failing", "failing", "failing"].map((health) => ({ health })),
  );
});

test("SCSI: reports the disk's own message, grown defects and uncorrected errors", () => {
  const output = {
    smart_status: { passed: false, scsi: { ie_string: "IMPENDING FAILURE" } },
    temperature: { current: 0 },
    scsi_grown_defect_list: 56,
    scsi_error_counter_log: { read: { total_uncorrected_errors: 2 }, write: { total_uncorrected_errors: 1 } },
  };
  expect(parsed(output, 8)).toEqual({
    health: "failing",
    reasons: ["IMPENDING FAILURE", "it has had uncorrectable errors"],
    reallocatedSectors: 56,
    mediaErrors: 3,
  });
});

test("never reports a disk without a SMART verdict as passed", () => {
  expect(parsed({}, 3)).toBe("asleep");
  expect(parsed({ smart_support: { available: false } }, 4)).toBe("unsupported");
  expect(parsed({ smartctl: { messages: [{ string: "/dev/sdb: Unknown USB bridge" }] } }, 1)).toBe("unsupported");
  expect(parsed({}, 2)).toBe("no-answer");
  expect(parseSmartctl({ exitCode: null, stdout: '{"smart_st' })).toBe("no-answer");
});

test("a disk in standby is asleep, but one that fails the query of its power mode is not", () => {
  const inMode = (mode: string) =>
    parsed({ smartctl: { messages: [{ string: `Device is in ${mode} mode, exit(3)`, severity: "information" }] } }, 3);
  expect(["STANDBY", "STANDBY (OS)", "STANDBY BY TIMER"].map(inMode)).toEqual(["asleep", "asleep", "asleep"]);
  expect(inMode("SLEEP")).toBe("no-answer");
});
