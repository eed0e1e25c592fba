import { expect, test } from "bun:test";
import { findPackageLockDrift, parsePackageLock } from "./package-lock.ts";

const lock = parsePackageLock("# packages\na 1 aa\nb 2 bb\n\nc 3 cc\n");

test("reports no drift for locked packages, even if the lock lists more than the image has", () => {
  expect(findPackageLockDrift(lock, ["a 1 aa", "c 3 cc"])).toEqual([]);
});

test("reports a different version, a different hash and an unknown package as drift", () => {
  expect(findPackageLockDrift(lock, ["a 2 xx", "b 2 xx", "d 1 dd"])).toEqual([
    "a is version 2, but the lock file has 1",
    "the hash of b 2 differs from the lock file",
    "d 1 is not in the lock file",
  ]);
});
