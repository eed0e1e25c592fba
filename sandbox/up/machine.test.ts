import { expect, test } from "bun:test";
import { chooseCpuCount } from "./machine.ts";

test("an emulated x86 VM gets a second CPU only for a real k0s", () => {
  expect(chooseCpuCount("amd64", "tcg", {})).toBe(1);
  expect(chooseCpuCount("amd64", "tcg", { program: "k0s" })).toBe(2);
  expect(chooseCpuCount("amd64", "kvm", {})).toBe(2);
});
