import { expect, test } from "bun:test";
import { LOCKED_REASON_PATH, VERIFIED_BOOT_FLAG_PATH } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { recordVolumePair } from "../../luks/system/mapping.ts";
import { createSystemVolume, openSystemVolume, testSystemCredential } from "../../luks/system/volumes.ts";
import { createInMemoryState } from "../../state/open.ts";
import type { FakeLuksHeader } from "../../test/support/fake-cryptsetup/model.ts";
import {
  FAKE_SYSTEM_DEVICES as devices,
  FAKE_SYSTEM_VOLUMES as volumes,
  type FakeSystemLuks,
  SECURE_BOOT_TPM_FILES,
  fakeEncryptedSystem,
  fakeRecoveryKey,
} from "../../test/support/fake-cryptsetup/system-volumes.ts";
import { readSecureBootStatus } from "../status/secure-boot.ts";
import { openSystemAtBoot } from "./open-system.ts";
import { createSystemEncryptionService } from "./service.ts";
import { unlockSystem } from "./unlock.ts";

const [key, otherKey] = [fakeRecoveryKey(1), fakeRecoveryKey(2)];
const state = { role: "state", path: devices.state } as const;
const BOOT_FILES = { "/dev/tpmrm0": "", "/run/corium/locked/.keep": "", [VERIFIED_BOOT_FLAG_PATH]: "" };

async function install(): Promise<FakeSystemLuks> {
  const luks = await fakeEncryptedSystem(key, { files: { ...SECURE_BOOT_TPM_FILES, ...BOOT_FILES } });
  for (const volume of volumes) await openSystemVolume(luks.host, volume, key);
  expect(await recordVolumePair(luks.host, devices)).toEqual(ok(undefined));
  return luks;
}

/** Boots as the initramfs does, and returns whether the TPM unlocked the node. */
async function boot(luks: FakeSystemLuks): Promise<boolean> {
  luks.powerOff();
  for (const [path, text] of Object.entries(BOOT_FILES)) luks.host.put(path, text);
  const isOpen = await openSystemAtBoot(luks.host, devices, () => undefined);
  luks.hasLeftInitramfs = true;
  return isOpen;
}

const headerOf = ({ headers }: FakeSystemLuks, path: string) => headers.get(path) as FakeLuksHeader;
const startService = ({ host }: FakeSystemLuks, unlockedBy: "tpm" | "console") =>
  createSystemEncryptionService({ host, state: createInMemoryState() }, { devices, unlockedBy });

test("the TPM unlocks the volumes in the initramfs, and not afterwards", async () => {
  const luks = await install();
  expect(await boot(luks)).toBe(true);
  expect(await testSystemCredential(luks.host, state, "tpm2")).toMatchObject({ error: { code: "tpm" } });
});

test.each([...volumes])("a replaced $role volume locks the node, and neither key unlocks it", async (volume) => {
  const luks = await install();
  const { tokens } = headerOf(luks, volume.path);
  await createSystemVolume(luks.host, volume, { key: otherKey });
  Object.assign(headerOf(luks, volume.path).tokens, tokens[28] && { 28: tokens[28] });
  expect([await boot(luks), luks.host.paths("/dev/mapper")]).toEqual([false, []]);
  expect(luks.host.text(LOCKED_REASON_PATH)).toContain("do not belong to the same installation");
  for (const tried of [otherKey, key]) {
    const unlocked = await unlockSystem(luks.host, devices, { key: tried, via: "console", bindToTpm: true });
    expect(unlocked).toMatchObject({ error: { code: "wrong-key" } });
  }
});

test("a header that names another cipher is opened neither by the TPM nor by the recovery key", async () => {
  const luks = await install();
  headerOf(luks, devices.state).cipher = "cipher_null-ecb";
  expect(await boot(luks)).toBe(false);
  expect(luks.host.text(LOCKED_REASON_PATH)).toContain("does not have the encryption settings");
  expect(await openSystemVolume(luks.host, state, key)).toMatchObject({ error: { code: "modified" } });
  expect(luks.host.paths("/dev/mapper")).toEqual([]);
});

test("a header that is swapped under a running node does not make its key the recovery key", async () => {
  const luks = await install();
  await boot(luks);
  expect(await testSystemCredential(luks.host, state, key)).toEqual(ok(undefined));
  const swapped = { ...headerOf(luks, devices.state), slots: { 0: otherKey.reveal() }, volumeKey: "ab".repeat(64) };
  luks.headers.set(devices.state, swapped);
  expect(await testSystemCredential(luks.host, state, otherKey)).toMatchObject({ error: { code: "wrong-key" } });
});

test("a running node replaces its recovery key without the old one, and leaves no volume key behind", async () => {
  const luks = await install();
  await boot(luks);
  const files = luks.host.paths("/run");
  expect(await startService(luks, "tpm").replaceRecoveryKey(otherKey, undefined)).toEqual(ok(undefined));
  expect([luks.unlocksAll(key), luks.unlocksAll(otherKey)]).toEqual([false, true]);
  expect(luks.host.paths("/run")).toEqual(files);
  expect(luks.host.calls.join()).not.toContain(headerOf(luks, devices.state).volumeKey);
});

test.each([true, false])("after an unlock with bindToTpm %p, the status predicts the next boot", async (bindToTpm) => {
  const luks = await install();
  luks.tpm = "tpm:changed";
  expect(await boot(luks)).toBe(false);
  await unlockSystem(luks.host, devices, { key, via: "console", bindToTpm });
  expect(await startService(luks, "console").status()).toMatchObject({ value: { isBoundToTpm: bindToTpm } });
  expect(await boot(luks)).toBe(bindToTpm);
});

test("the status credits the owner's keys only while Secure Boot is on", async () => {
  const { host } = await install();
  const [, secureBootVariable = ""] = Object.keys(SECURE_BOOT_TPM_FILES);
  expect(await readSecureBootStatus(host)).toBe("owner-keys");
  host.drop(VERIFIED_BOOT_FLAG_PATH);
  expect(await readSecureBootStatus(host)).toBe("debian-keys");
  host.put(VERIFIED_BOOT_FLAG_PATH, "");
  host.put(secureBootVariable, new Uint8Array([6, 0, 0, 0, 0]));
  expect(await readSecureBootStatus(host)).toBe("off");
});
