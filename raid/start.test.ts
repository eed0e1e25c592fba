import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseParitySuperblock } from "./start.ts";

const parsed = (file: string) => parseParitySuperblock(readFileSync(join(import.meta.dir, file), "utf8"));

test("detects that the last member of a RAID 5 in its initial build is partial, although mdadm calls it active", () => {
  expect(parsed("testdata/mdadm-examine-parity-log-first-build.txt")).toEqual({
    uuid: "131e62f0:29d64cf4:acf51aaf:c827de83",
    level: 5,
    events: 3,
    role: 2,
    slots: "AAA",
    isDirty: false,
    hasParityLog: true,
    isPartial: true,
    isSpare: false,
  });
});

test("a mirror needs no confirmed start", () => {
  expect(parsed("../disks/testdata/mdadm-examine-md12a.txt")).toBeUndefined();
});
