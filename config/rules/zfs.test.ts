import { expect, test } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const WITH_POOL = "role: single\nzfs: [{name: p, vdevs: [{devices: [/dev/sda]}], options: {autotrim: on}}]\n";

testRuleCases([
  ["a pool gets one finding, whatever it contains", WITH_POOL, "not-yet zfs"],
  ["an empty list of pools is valid", "role: single\nzfs: []\n"],
]);

test("a document with a ZFS pool still parses if a node has already stored it", () => {
  expect(parseDocument(WITH_POOL, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document?.role).toBe("single");
});
