import { describe, expect, test } from "bun:test";
import type { RaidArrayStatus } from "../../raid/report.ts";
import { deriveSystemArrayUuid, MIRRORED_PARTITION_ROLES } from "../uuids.ts";
import { parseMirrorMemberState, hasRaidMemberRunAlone, findSystemArrayRole } from "./parse.ts";
import { combineSystemArrayReports, listExpectedSystemArrays } from "./report.ts";

const id = "0123456789abcdef0123456789abcdef";

test("recognises an array by its UUID in either notation, and ignores arrays of another installation", () => {
  for (const role of MIRRORED_PARTITION_ROLES) {
    const uuid = deriveSystemArrayUuid(id, role);
    expect(uuid).toMatch(/^[0-9a-f]{8}(:[0-9a-f]{8}){3}$/);
    const hex = uuid.replaceAll(":", "");
    const dashed = `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}\n`;
    expect([findSystemArrayRole(id, uuid), findSystemArrayRole(id, dashed)]).toEqual([role, role]);
    expect(findSystemArrayRole("f".repeat(32), uuid)).toBeUndefined();
  }
});

test("reports a member as in sync only if the kernel does, and as gone if its device is missing", () => {
  expect(parseMirrorMemberState("in_sync\n", true)).toBe("in-sync");
  expect(parseMirrorMemberState("in_sync,write_mostly\n", true)).toBe("in-sync");
  expect(parseMirrorMemberState("spare\n", true)).toBe("joining");
  expect(parseMirrorMemberState("faulty,blocked\n", true)).toBe("faulty");
  expect(parseMirrorMemberState("in_sync\n", false)).toBe("gone");
});

test("detects from its superblock that a member ran without its peer", () => {
  const line = (state: string): string => `   Array State : ${state} ('A' == active, '.' == missing, 'R' == replacing)`;
  expect(hasRaidMemberRunAlone(line("AA"))).toBe(false);
  for (const state of ["A.", ".A"]) expect(hasRaidMemberRunAlone(line(state))).toBe(true);
});

describe("the combined report of the system arrays", () => {
  const report = (overrides: Partial<RaidArrayStatus> = {}): RaidArrayStatus => ({
    name: "corium-data",
    level: "raid1",
    state: "healthy",
    active: 2,
    expected: 2,
    members: [],
    ...overrides,
  });

  test("uses the state of the worst array", () => {
    expect(combineSystemArrayReports([report(), report()])).toEqual(report({ name: "system" }));
    expect(combineSystemArrayReports([report(), report({ state: "degraded", active: 1 }), report()])).toEqual(
      report({ name: "system", state: "degraded", active: 1 }),
    );
    const rebuilding = report({ state: "rebuilding", active: 1, progressPercent: 12.5 });
    expect(combineSystemArrayReports([rebuilding, report()])).toEqual({ ...rebuilding, name: "system" });
    expect(combineSystemArrayReports([rebuilding, report({ state: "missing", active: 0 })])?.state).toBe("missing");
    expect(combineSystemArrayReports([])).toBeUndefined();
  });

  test("covers six arrays", () => {
    expect(listExpectedSystemArrays(id)).toHaveLength(6);
  });
});
