import { expect, test } from "bun:test";
import { chooseCpuCount, tryLockConsole } from "./machine.ts";

test("an emulated x86 VM gets a second CPU only for a real k0s", () => {
  expect(chooseCpuCount("amd64", "tcg", {})).toBe(1);
  expect(chooseCpuCount("amd64", "tcg", { program: "k0s" })).toBe(2);
  expect(chooseCpuCount("amd64", "kvm", {})).toBe(2);
});

test("only one terminal at a time holds the console of a VM", async () => {
  const machine = { directory: `/tmp/corium-up-${crypto.randomUUID()}` };
  const first = await tryLockConsole(machine);
  expect(first).toBeDefined();
  expect(await tryLockConsole(machine)).toBeUndefined();
  await new Promise((resolve) => first?.close(resolve));
  const next = await tryLockConsole(machine);
  expect(next).toBeDefined();
  next?.close();
});
