/**
 * Compares what the storage and install planners do on each recorded machine with a golden file in expected/.
 * `CORIUM_GOLDEN=write bun test test/machines` rewrites those files; review the diff before you commit it.
 */
import { describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { resolveDiskRef } from "../../disks/select.ts";
import { planDataDiskOn, planInstallOn, renderPlanningReport, listSampleSelectors } from "./plan-report.ts";
import { getRecordedInventory, recordedMachineNames, getMachineRecording } from "./machines.ts";

const expected = join(import.meta.dir, "expected");

describe("the planning report matches the golden file for machine", () => {
  for (const name of recordedMachineNames) {
    test(name, () => {
      const report = renderPlanningReport(getMachineRecording(name).about, getRecordedInventory(name));
      const file = join(expected, `${name}.txt`);
      if (process.env["CORIUM_GOLDEN"] === "write") writeFileSync(file, report);
      expect(report).toBe(existsSync(file) ? readFileSync(file, "utf8") : "");
    });
  }

  test("every golden file belongs to a recorded machine", () => {
    expect(readdirSync(expected).toSorted()).toEqual(recordedMachineNames.map((name) => `${name}.txt`).toSorted());
  });
});

describe("on every machine", () => {
  test("a selector that does not match exactly one disk lists every disk with its exact size and a reason", () => {
    let listed = 0;
    for (const name of recordedMachineNames) {
      const inventory = getRecordedInventory(name);
      for (const selector of listSampleSelectors(inventory)) {
        const found = resolveDiskRef(selector, inventory);
        if (found.ok) continue;
        listed += 1;
        expect(["disk-ambiguous", "disk-not-found"]).toContain(found.error.code);
        const details = found.error.details ?? [];
        expect(details.length).toBe(inventory.disks.length);
        for (const { path, sizeBytes } of inventory.disks) {
          const line = details.find((each) => each.startsWith(`${path} (`));
          expect(line).toContain(`, ${sizeBytes} bytes: `);
        }
        const matching = details.filter((line) => line.endsWith(": matches")).length;
        expect(matching === 0 ? "disk-not-found" : "disk-ambiguous").toBe(found.error.code);
        expect(matching).not.toBe(1);
      }
    }
    expect(listed).toBeGreaterThan(10);
  });

  test("both planners refuse the boot media, the system disk and disks in use, even with wipe", () => {
    let refused = 0;
    for (const name of recordedMachineNames) {
      const inventory = getRecordedInventory(name);
      for (const disk of inventory.disks) {
        if (!disk.isBootMedium && !disk.isSystemDisk && !disk.users.some((user) => user.isBusy)) continue;
        for (const plan of [planDataDiskOn, planInstallOn]) {
          const { steps, findings } = plan(inventory, disk.path, true);
          expect(steps).toEqual([]);
          expect(findings.some(({ severity }) => severity === "error")).toBe(true);
          refused += 1;
        }
      }
    }
    expect(refused).toBeGreaterThan(20);
  });

  test("no step is planned for a disk with data without consent", () => {
    for (const name of recordedMachineNames) {
      const inventory = getRecordedInventory(name);
      for (const disk of inventory.disks.filter((each) => each.signatures.length + each.partitions.length > 0)) {
        // An installation that had consent has already started on this disk.
        const isPartlyInstalled = disk.partitions.some((partition) => partition.label === "corium-installing");
        for (const plan of isPartlyInstalled ? [planDataDiskOn] : [planDataDiskOn, planInstallOn])
          expect([name, disk.path, plan(inventory, disk.path, false).steps]).toEqual([name, disk.path, []]);
      }
    }
  });
});
