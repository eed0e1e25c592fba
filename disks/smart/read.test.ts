import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { readSmartHealth } from "./read.ts";

test.each([
  ["0x01 0x02", "0x01", { health: "passed", reasons: [], wearPercent: 10 }],
  ["0x0b 0x01", "0x01", { health: "warning", reasons: ["its rated endurance is used up"], wearPercent: 100 }],
  ["0x00 0x00", "0x03", { health: "warning", reasons: ["its spare blocks are running out"] }],
  ["0x00 0x00", "0x00", "unsupported"],
  ["0xff 0xff", "", "unsupported"],
] as const)("eMMC: reads life_time %p and pre_eol_info %p", async (lifeTime, preEol, expected) => {
  const device = "/sys/block/mmcblk0/device";
  const host = fakeHost({
    files: { [`${device}/life_time`]: `${lifeTime}\n`, [`${device}/pre_eol_info`]: `${preEol}\n` },
  });
  expect(await readSmartHealth(host, "mmcblk0")).toEqual(expected);
});

test("an SD card, which has no wear figures, is unsupported", async () => {
  expect(await readSmartHealth(fakeHost(), "mmcblk0")).toBe("unsupported");
});

test.each([
  [100, true, { health: "warning", reasons: ["its rated endurance is used up"], wearPercent: 100 }],
  [7, true, { health: "passed", reasons: [], wearPercent: 7 }],
  [255, false, { health: "passed", reasons: [] }],
] as const)("SATA SSD: reads an endurance indicator of %p (valid: %p)", async (value, valid, expected) => {
  const pages = [{ number: 7, table: [{ offset: 8, value, flags: { valid } }] }];
  const host = fakeHost({
    files: { "/sys/block/sda/device/vendor": "ATA     \n", "/sys/block/sda/queue/rotational": "0\n" },
    programs: {
      smartctl: ({ argv }) =>
        JSON.stringify({
          smart_status: { passed: true },
          ...(argv.includes("--log=devstat,7") && { ata_device_statistics: { pages } }),
        }),
    },
  });
  expect(await readSmartHealth(host, "sda")).toEqual(expected);
});
