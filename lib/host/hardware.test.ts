import { expect, test } from "bun:test";

import { createHardwareReader } from "./hardware.ts";

test("reports CPU and memory, and omits unknown values", async () => {
  let atMs = 0;
  const read = createHardwareReader({ monotonicMs: () => atMs });
  // Nothing is read during the first minute, while the machine is booting.
  expect(await read()).toBeUndefined();
  atMs = 60_000;
  const hardware = await read();
  if (hardware === undefined) throw new Error("nothing was read");
  expect(hardware.cores).toBeGreaterThan(0);
  expect(hardware.memoryBytes).toBeGreaterThan(2 ** 27);
  for (const value of Object.values(hardware)) expect(String(value)).not.toMatch(/^(|-|undefined)$/);
  expect(await read()).toBe(hardware);
});
