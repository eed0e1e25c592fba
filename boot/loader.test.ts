import { expect, test } from "bun:test";
import { patchBiosBootImages } from "./loader.ts";

const MIB = 1024 * 1024;

test("patches the sector numbers of the BIOS boot partition into boot.img and core.img", () => {
  const patched = patchBiosBootImages(new Uint8Array(512).fill(7), new Uint8Array(200_000).fill(9), MIB, MIB);
  if (!patched.ok) throw new Error(patched.error.message);
  const boot = new DataView(patched.value.bootCode.buffer);
  expect(patched.value.bootCode.length).toBe(440);
  expect(boot.getBigUint64(0x5c, true)).toBe(2048n);
  expect(boot.getUint16(0x66, true)).toBe(0x9090);
  expect(new DataView(patched.value.core.buffer).getBigUint64(500, true)).toBe(2049n);
  expect(patched.value.core.length).toBe(200_000);
});

test("refuses a core image that does not fit and a boot image of the wrong size", () => {
  expect(patchBiosBootImages(new Uint8Array(512), new Uint8Array(MIB + 1), MIB, MIB)).toMatchObject({ ok: false });
  expect(patchBiosBootImages(new Uint8Array(511), new Uint8Array(9), MIB, MIB)).toMatchObject({ ok: false });
});
