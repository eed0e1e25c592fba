import { describe, expect, test } from "bun:test";
import { controllerShutdownMs } from "./shutdown-time.ts";

const ALONE = { hasLeader: true, hasLeft: false, isShared: false, isUpgrading: false };

describe("a 30-second stop timeout kills only slow controllers", () => {
  test.each([
    ["a single controller stops in time", {}, false],
    ["one of several controllers stops in time", { isShared: true }, false],
    ["a controller that has left etcd is killed", { hasLeft: true, hasLeader: false }, true],
    ["a controller that is stopped after the others is killed", { hasLeader: false, isShared: true }, true],
  ])("%s", (_name, overrides, isKilled) => {
    expect(controllerShutdownMs({ ...ALONE, ...overrides }) > 30_000).toBe(isKilled);
  });
  test("120 seconds are enough in every case", () => {
    for (const hasLeader of [true, false])
      for (const hasLeft of [true, false])
        expect(controllerShutdownMs({ hasLeader, hasLeft, isShared: true, isUpgrading: true })).toBeLessThan(120_000);
  });
});
