import { expect, test } from "bun:test";
import { isUsableBinfmtHandler, mapIdsToThemselves } from "./emulation.ts";

test.each([
  ["enabled", "POF", true],
  ["enabled", "OC", false],
  ["disabled", "POF", false],
])("whether a handler that is %s and has the flags %s works in a chroot", (state, flags, expected) => {
  const status = `${state}\ninterpreter /usr/libexec/qemu-binfmt/aarch64-binfmt-P\nflags: ${flags}\noffset 0\n`;
  expect(isUsableBinfmtHandler(status)).toBe(expected);
});

test("the namespace maps each ID that the build has to itself", () => {
  expect(mapIdsToThemselves("         0          0 4294967295\n")).toBe("0 0 4294967295\n");
  expect(mapIdsToThemselves("    0  1000      1\n    1 100000  65536\n")).toBe("0 0 1\n1 1 65536\n");
});
