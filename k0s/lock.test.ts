import { expect, test } from "bun:test";
import { SIM_VERSION } from "../test/qemu/k0s-sim/simulator.ts";
import { k0sVersionLock } from "./lock.ts";

test("SIM_VERSION follows the default k0s, which an image with the simulator records as its version", () => {
  expect<string>(SIM_VERSION).toBe(`${k0sVersionLock.default}-sim`);
});
