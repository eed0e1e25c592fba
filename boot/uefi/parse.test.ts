import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseEfibootmgr } from "./parse.ts";

test("parses the order and the entries that efibootmgr 18 printed under OVMF", () => {
  const { order, entries } = parseEfibootmgr(
    readFileSync(join(import.meta.dir, "testdata/efibootmgr-ovmf.txt"), "utf8"),
  );
  expect(order).toEqual(["0007", "0002", "0000", "0001", "0003", "0004", "0005", "0006"]);
  expect(entries).toHaveLength(8);
  expect([entries[2], entries[7]]).toEqual([
    { number: "0002", label: "UEFI PXEv4 (MAC:525400123456)", isActive: true },
    { number: "0007", label: "Corium", isActive: true, partUuid: "01234567-89ab-cdef-0123-456789abcd02" },
  ]);
});

test("parses an inactive entry on firmware that has no boot order", () => {
  expect(parseEfibootmgr("BootCurrent: 0001\nBoot001A  Setup\n")).toEqual({
    order: [],
    entries: [{ number: "001A", label: "Setup", isActive: false }],
  });
});
