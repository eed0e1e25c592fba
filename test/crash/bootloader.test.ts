/** Crashes an update of the boot loader at every host call. test/qemu/bootloader.vm.test.ts covers the real FAT driver. */
import { expect, test } from "bun:test";
import { formatError } from "../../lib/core/app-error.ts";
import { type FakeBootloaderNode, describeBootloaderOf, fakeBootloaderNode } from "../support/fake-bootloader.ts";
import { cacheParsedDocuments } from "./cached-documents.ts";
import { ALL_CRASH_MODES, type CrashTestSubject, POWER_LOSS_MODES, runAtEveryCrashPoint } from "./crash-points.ts";

cacheParsedDocuments();

const LOCK_EXPIRY_MS = 600_000;

function createSubject(node: FakeBootloaderNode): CrashTestSubject {
  const { host, disks } = node;
  const violations: string[] = [];
  return {
    host,
    async run() {
      // A process that died has left its lock behind.
      await host.clock.sleep(LOCK_EXPIRY_MS);
      const result = await node.start().update({ acceptsPcrChange: false });
      return result.ok ? result.value.message : formatError(result.error);
    },
    powerCut(fate) {
      node.powerCut(fate);
      for (const disk of disks) {
        const { uefi, bios } = describeBootloaderOf(disk);
        if (uefi === "broken" || bios === "broken") violations.push(`${disk.name} does not boot`);
        if (uefi === "new" && !disk.esp.readFile("EFI/versions.json"))
          violations.push(`${disk.name} could be downgraded`);
        if (disk.esp.readFile("corium/env") !== node.env) violations.push(`${disk.name} has lost its boot environment`);
      }
    },
    violations: () => violations,
    state: () => JSON.stringify(disks.map(describeBootloaderOf)),
    promises: () => [],
    fingerprint: () => JSON.stringify(node.mirror.machine.disks.map((disk) => disk.contents())),
  };
}

test.each([
  ["one disk", false, ALL_CRASH_MODES],
  ["a mirror", true, POWER_LOSS_MODES],
] as const)(
  "on %s, each disk always boots a whole boot loader, and the next attempt finishes the update",
  async (_, isMirrored, ways) => {
    const create = (onCall?: () => void) => createSubject(fakeBootloaderNode({ isMirrored, onCall }));
    const report = await runAtEveryCrashPoint(create, { ways });
    expect(report.flaws).toEqual([]);
    expect(report.deaths).toBeGreaterThan(50);
  },
  300_000,
);

// The first flush belongs to the inspection.
test.each([
  ["before", 2],
  ["after", 3],
])(
  "control: without the flush %s the exchange, a power loss breaks the disk",
  async (_, skipped) => {
    const createSabotaged = (onCall?: () => void): CrashTestSubject => {
      const node = fakeBootloaderNode({ onCall });
      const sync = node.host.programs.get("sync");
      let flushes = 0;
      node.host.programs.set("sync", (request, fake) =>
        request.argv.length === 2 && (flushes += 1) === skipped ? "" : (sync?.(request, fake) ?? ""),
      );
      const subject = createSubject(node);
      // A second attempt flushes the disk, so that the run without a crash ends with the new boot loader.
      return { ...subject, run: async () => (await subject.run()) ?? subject.run() };
    };
    // Only some combinations of lost writes break the disk, and each entry draws another one.
    const ways = Array.from({ length: 10 }, () => ({ fate: "before", cache: "mixed" }) as const);
    const { flaws } = await runAtEveryCrashPoint(createSabotaged, { ways });
    expect(flaws.map(({ problem }) => problem)).toContain("vda does not boot");
  },
  300_000,
);
