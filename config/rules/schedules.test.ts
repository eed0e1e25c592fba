import { expect, test } from "bun:test";
import { parseDocument } from "../load.ts";

const check = (block: string) =>
  parseDocument(`role: single\n${block}\n`, { nowMs: 0 }).findings.filter(({ code }) => !code.startsWith("no-"));
const upgrades = (schedule: string): string => `upgrades: {automatic: apply, schedule: "${schedule}"}`;
const backup = (schedule: string): string => `backup: {enabled: true, schedule: "${schedule}"}`;

test.each([
  [upgrades("Sun 02:00..04:00"), "Sun 02:00"],
  [upgrades("Mon..Fri 22:00..02:00 Asia/Tokyo"), "Mon..Fri 22:00 Asia/Tokyo"],
  [upgrades("Sun 02..04:00"), "Sun 02:00"],
  [backup("*-*-* 1:00..5:00"), "*-*-* 1:00"],
  [backup("02..04:*"), "02:00"],
  [upgrades("Sun 02:30..04:00"), "Sun 02:30"],
  [backup("02:00-04:00"), "02:00"],
])("refuses the window in %s, and suggests its start", (block, start) => {
  expect(check(block)).toMatchObject([
    {
      severity: "error",
      message: expect.stringContaining("not a window"),
      hint: expect.stringContaining(`write "${start}"`),
    },
  ]);
});

test.each([upgrades("Mon..Fri 22:30"), upgrades("Sun *-*-01..07 04:00"), backup("08..18:00"), backup("*:00..30/10")])(
  "accepts the range in %s",
  (block) => expect(check(block)).toEqual([]),
);

test.each(["time: {timezone: Asia/Tokyo}", "timezone: Asia/Tokyo", "upgrades: {timeZone: CET}", "time: {zone: CET}"])(
  "points from %s to the schedule",
  (block) =>
    expect(check(block)).toMatchObject([{ hint: expect.stringContaining("put the zone in upgrades.schedule") }]),
);
