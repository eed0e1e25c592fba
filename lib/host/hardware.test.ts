import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createHardwareReader } from "./hardware.ts";

test("reports the hardware from the first call, and omits placeholders and missing values", async () => {
  const dmi = mkdtempSync(join(tmpdir(), "corium-dmi-"));
  writeFileSync(join(dmi, "sys_vendor"), "Supermicro\n");
  writeFileSync(join(dmi, "product_name"), "To Be Filled By O.E.M.\n");
  const read = createHardwareReader(dmi);
  const hardware = await read();
  rmSync(dmi, { recursive: true });
  expect(hardware.manufacturer).toBe("Supermicro");
  expect(hardware).not.toContainAnyKeys(["model", "serial"]);
  expect(hardware.cores).toBeGreaterThan(0);
  expect(hardware.memoryBytes).toBeGreaterThan(2 ** 27);
  expect(await read()).toBe(hardware);
});
