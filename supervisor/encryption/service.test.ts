import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { writeRecoveryKeyToken } from "../../luks/system/header.ts";
import { createInMemoryState } from "../../state/open.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import {
  FAKE_SYSTEM_DEVICES as devices,
  type FakeSystemLuks,
  SECURE_BOOT_TPM_FILES,
  fakeEncryptedSystem,
  fakeRecoveryKey,
} from "../../test/support/fake-cryptsetup/system-volumes.ts";
import { createTestStatusService } from "../../test/support/status-fixture.ts";
import { createSystemEncryptionService } from "./service.ts";

const [oldKey, newKey] = [fakeRecoveryKey(1), fakeRecoveryKey(2)];
const state = createInMemoryState();

const startService = ({ host }: FakeSystemLuks, unlockedBy: "tpm" | "network") =>
  createSystemEncryptionService({ host, state }, { devices, unlockedBy });

/** Returns a node whose TPM refused, and which was then unlocked over the network. */
async function createUnlockedNode(): Promise<FakeSystemLuks> {
  const luks = await fakeEncryptedSystem(oldKey);
  luks.tpm = "tpm:second";
  await writeRecoveryKeyToken(luks.host, devices.state, { slot: 2, isExposed: true });
  return luks;
}

test("a node that the TPM unlocked is healthy, and its status reads each header once and never uses the TPM", async () => {
  const luks = await fakeEncryptedSystem(oldKey, { files: SECURE_BOOT_TPM_FILES });
  const before = luks.host.calls.length;
  const status = createTestStatusService(state, { encryption: startService(luks, "tpm") });
  await status.node();
  expect(await status.node()).toMatchObject({
    encryption: { unlockedBy: "tpm", isBoundToTpm: true, recoveryKey: "present", isSecureBoot: true },
    health: { verdict: "healthy" },
  });
  expect(luks.host.calls.slice(before).filter((call) => call.startsWith("exec"))).toHaveLength(2);
});

test("an exposed key and a refusing TPM are reported with their commands, and warned about once per boot", async () => {
  const encryption = startService(await createUnlockedNode(), "network");
  const { health } = await createTestStatusService(state, { encryption }).node();
  expect(health.verdict).toBe("degraded");
  expect(health.checks.find(({ name }) => name === "encryption")?.fix).toMatch(
    /cctl luks recovery-system.*cctl luks unlock-system/,
  );
  await encryption.warnAboutProblems();
  await encryption.warnAboutProblems();
  expect(state.events.last(10).filter(({ kind }) => kind === "encryption")).toHaveLength(2);
});

test("an unreadable header is never reported as healthy", async () => {
  const luks = await fakeEncryptedSystem(oldKey);
  luks.headers.delete(devices.state);
  const { health } = await createTestStatusService(state, { encryption: startService(luks, "tpm") }).node();
  expect(health.checks).toContainEqual(
    expect.objectContaining({ name: "encryption", ok: false, message: "could not be read" }),
  );
});

test("after a power loss at any call of a replacement, the key is exposed until the old one is gone", async () => {
  for (let call = 1; ; call += 1) {
    const luks = await createUnlockedNode();
    luks.host.dieAt(call, "after");
    const replacing = startService(luks, "network").replaceRecoveryKey(newKey, oldKey);
    if (!((await replacing.catch((thrown: unknown) => thrown)) instanceof MachineDied))
      return expect(call).toBeGreaterThan(10);
    luks.powerOff();
    const service = startService(luks, "network");
    const hasOldKey = [...luks.headers.values()].some(({ slots }) => Object.values(slots).includes(oldKey.reveal()));
    expect(await service.recoveryKeyState()).toEqual(ok(hasOldKey ? "exposed" : "present"));
    expect(await service.replaceRecoveryKey(newKey, oldKey)).toEqual(ok(undefined));
    expect(await service.recoveryKeyState()).toEqual(ok("present"));
  }
});
