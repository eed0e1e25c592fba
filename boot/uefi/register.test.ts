import { expect, test } from "bun:test";
import { addFakeFirmware, formatFakeBootEntry } from "../../test/support/fake-firmware.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { registerUefiBootEntries } from "./register.ts";

const uuidOf = (path: string): string => `${path.slice(-1).repeat(8)}-0000-4000-8000-000000000002`;
const [A, B, C] = [uuidOf("a"), uuidOf("b"), uuidOf("c")];

/** Creates a UEFI machine with the disks sda and sdb. Disk sdc is not connected. */
function createMachine(...existing: readonly string[]) {
  const host = fakeHost({ files: { [`/dev/disk/by-partuuid/${A}`]: "", [`/dev/disk/by-partuuid/${B}`]: "" } });
  const firmware = addFakeFirmware(host, uuidOf);
  for (const [index, text] of existing.entries()) {
    firmware.entries.set(`00A${index}`, text);
    firmware.order.push(`00A${index}`);
  }
  const register = (paths: readonly string[], removesStaleEntries = true) =>
    registerUefiBootEntries(host, {
      disks: paths.map((path) => ({ path, espPartUuid: uuidOf(path) })),
      removesStaleEntries,
    });
  return { host, firmware, register };
}

test("puts both disks of a mirror before the other entries, and writes nothing the second time", async () => {
  const { host, firmware, register } = createMachine(formatFakeBootEntry("debian", C));
  expect(await register(["/dev/sda", "/dev/sdb"])).toEqual({ ok: true, value: true });
  expect(firmware.listTargets()).toEqual([A, B, "PXE", C]);
  const callCount = host.calls.length;
  expect(await register(["/dev/sda", "/dev/sdb"])).toEqual({ ok: true, value: false });
  expect(host.calls.slice(callCount).filter((call) => call.includes("efibootmgr -"))).toEqual([]);
});

test("moves an existing entry to the front and removes its duplicates", async () => {
  const own = formatFakeBootEntry("Corium", A);
  const { firmware, register } = createMachine(own.replace("*", " "), own, own);
  await register(["/dev/sda"]);
  expect([firmware.order, firmware.entries.size]).toEqual([["00A1", "0000"], 2]);
});

test("removes the entries of erased installations, and keeps that of another disk in the machine", async () => {
  const placeholder = "* Corium\tVenHw(99e275e7-75a0-4b37-a2e6-c5385e6c00cb)";
  const { firmware, register } = createMachine(placeholder, ...[C, B].map((id) => formatFakeBootEntry("Corium", id)));
  await register(["/dev/sda"]);
  expect([firmware.listTargets(), firmware.entries.size]).toEqual([[A, "PXE", B], 3]);
});

test("keeps the entry of an unplugged disk if stale entries are not to be removed", async () => {
  const { firmware, register } = createMachine(formatFakeBootEntry("Corium", C));
  await register(["/dev/sda"], false);
  expect(firmware.listTargets()).toEqual([A, "PXE", C]);
});

test("drops numbers without an entry from the order, because efibootmgr refuses them", async () => {
  const { firmware, register } = createMachine();
  firmware.order.push("2001");
  expect(await register(["/dev/sda"])).toEqual({ ok: true, value: true });
});

test.each([
  ["full", "efibootmgr failed: Could not prepare Boot variable: No space left on device"],
  ["forgetful", "the firmware did not keep the new boot entry"],
  ["fixed-order", "the firmware did not keep the new order"],
] as const)("reports the cause and the fix if the firmware is %s", async (fault, cause) => {
  const { firmware, register } = createMachine();
  firmware.fault = fault;
  expect(await register(["/dev/sda"])).toMatchObject({
    error: {
      message: `failed to put /dev/sda first in the UEFI boot order: ${cause}`,
      hint: expect.stringContaining("firmware setup"),
    },
  });
});

test("runs no program on a machine that booted with a BIOS", async () => {
  const host = fakeHost();
  const disks = [{ path: "/dev/sda", espPartUuid: A }];
  expect(await registerUefiBootEntries(host, { disks, removesStaleEntries: true })).toEqual({ ok: true, value: false });
  expect(host.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
});
