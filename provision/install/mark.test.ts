import { expect, test } from "bun:test";
import { installingMark, readMark } from "./mark.ts";

const id = "0123456789abcdef0123456789abcdef";

test("reads the install marker from a sector and rejects text that only resembles one", () => {
  expect(readMark(installingMark(id) + "\0".repeat(460))).toBe(id);
  // The marker must end before the MBR's partition table.
  expect(installingMark(id).length).toBeLessThan(440);
  for (const text of [
    "",
    "\0".repeat(512),
    ` ${installingMark(id)}`,
    installingMark(id.toUpperCase()),
    installingMark(""),
  ])
    expect(readMark(text)).toBeUndefined();
});
