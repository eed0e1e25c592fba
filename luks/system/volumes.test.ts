import { describe, expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import {
  FAKE_SYSTEM_DEVICES,
  FAKE_SYSTEM_VOLUMES as volumes,
  fakeEncryptedSystem,
  fakeRecoveryKey,
} from "../../test/support/fake-cryptsetup/system-volumes.ts";
import {
  bindSystemVolumeToTpm,
  closeSystemVolume,
  openSystemVolume,
  replaceSystemRecoveryKey,
  testSystemCredential,
} from "./volumes.ts";

const [oldKey, newKey] = [fakeRecoveryKey(1), fakeRecoveryKey(2)];
const state = { role: "state", path: FAKE_SYSTEM_DEVICES.state } as const;

test("a new volume opens only with the TPM and the recovery key, which is left in no file and no argument", async () => {
  const { host, headers } = await fakeEncryptedSystem(oldKey);
  expect(headers.get(state.path)?.label).toBe("corium.state");
  expect(Object.values(headers.get(state.path)?.slots ?? {})).toEqual(["tpm:first", oldKey.reveal()]);
  expect(host.paths("/run")).toEqual([]);
  expect(host.calls.join()).not.toContain(oldKey.reveal());
});

test("opening an open volume still tests the key, and closing a closed one succeeds", async () => {
  const { host } = await fakeEncryptedSystem(oldKey);
  expect(await openSystemVolume(host, state, "tpm2")).toEqual(ok(undefined));
  expect(await openSystemVolume(host, state, newKey)).toMatchObject({ error: { code: "wrong-key" } });
  expect(await closeSystemVolume(host, state)).toEqual(ok(undefined));
  expect(await closeSystemVolume(host, state)).toEqual(ok(undefined));
  expect(host.paths("/dev/mapper")).toEqual([]);
});

test("binding to new measurements drops the old ones", async () => {
  const luks = await fakeEncryptedSystem(oldKey);
  luks.tpm = "tpm:second";
  expect(await testSystemCredential(luks.host, state, "tpm2")).toMatchObject({ error: { code: "tpm" } });
  expect(await bindSystemVolumeToTpm(luks.host, state, oldKey)).toEqual(ok(undefined));
  expect(Object.values(luks.headers.get(state.path)?.slots ?? {})).not.toContain("tpm:first");
});

describe.each([
  ["the TPM", "tpm2"],
  ["the old key", oldKey],
] as const)("replacing the recovery key with %s", (_, credential) => {
  test.each(["before", "after"] as const)("leaves a working key if power is lost %s any call", async (when) => {
    for (let call = 1; ; call += 1) {
      const luks = await fakeEncryptedSystem(oldKey);
      if (credential !== "tpm2") luks.tpm = "tpm:second";
      luks.host.dieAt(call, when);
      const outcome = await replaceSystemRecoveryKey(luks.host, volumes, { key: newKey }, credential).catch(
        (thrown: unknown) => thrown,
      );
      const hasDied = outcome instanceof MachineDied;
      if (hasDied) {
        luks.powerOff();
        const working = [oldKey, newKey].find((key) => luks.unlocksAll(key));
        if (working === undefined) throw new Error(`no key works after a power loss at call ${call}`);
        const retry = credential === "tpm2" ? credential : working;
        expect(await replaceSystemRecoveryKey(luks.host, volumes, { key: newKey }, retry)).toEqual(ok(undefined));
      }
      for (const { slots } of luks.headers.values())
        expect(Object.values(slots).toSorted()).toEqual([newKey.reveal(), "tpm:first"]);
      if (!hasDied) return expect(call).toBeGreaterThan(10);
    }
  });
});
