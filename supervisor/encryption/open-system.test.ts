import { expect, test } from "bun:test";
import { LOCKED_REASON_PATH } from "../../lib/core/paths.ts";
import { readSystemVolumeHeader, writeUnlockRecord } from "../../luks/system/header.ts";
import {
  FAKE_SYSTEM_DEVICES as devices,
  type FakeSystemLuks,
  fakeEncryptedSystem,
  fakeRecoveryKey,
} from "../../test/support/fake-cryptsetup/system-volumes.ts";
import { openSystemAtBoot } from "./open-system.ts";
import { unlockSystem } from "./unlock.ts";

const key = fakeRecoveryKey(1);

async function createNode(): Promise<FakeSystemLuks> {
  const luks = await fakeEncryptedSystem(key, { files: { "/dev/tpmrm0": "", "/run/corium/locked/.keep": "" } });
  const networkFiles = { "10-lan.network": "[Match]\n" };
  await writeUnlockRecord(luks.host, devices.state, { hostname: "shop-1", machineId: "0".repeat(32), networkFiles });
  return luks;
}

const boot = ({ host }: FakeSystemLuks) => openSystemAtBoot(host, devices, () => undefined);
const listOpenVolumes = ({ host }: FakeSystemLuks) =>
  ["state", "data"].filter((role) => host.text(`/dev/mapper/corium-${role}`) !== undefined);

test("the TPM opens both volumes, and nothing from the unencrypted header is used", async () => {
  const luks = await createNode();
  expect([await boot(luks), listOpenVolumes(luks)]).toEqual([true, ["state", "data"]]);
  expect(luks.host.text("/run/corium/locked/etc/hostname")).toBeUndefined();
});

test("a damaged data header does not lock the node", async () => {
  const luks = await createNode();
  luks.headers.delete(devices.data);
  expect([await boot(luks), listOpenVolumes(luks)]).toEqual([true, ["state"]]);
});

test.each<[string, (luks: FakeSystemLuks) => unknown]>([
  ["the TPM did not release the key", (luks) => (luks.tpm = "tpm:changed")],
  ["no TPM 2 was found", (luks) => luks.host.drop("/dev/tpmrm0")],
])("a locked node keeps its name and network, and reports: %s", async (reason, change) => {
  const luks = await createNode();
  change(luks);
  expect([await boot(luks), listOpenVolumes(luks)]).toEqual([false, []]);
  expect(luks.host.text(LOCKED_REASON_PATH)).toContain(reason);
  expect(luks.host.text("/run/corium/locked/etc/hostname")).toBe("shop-1\n");
  expect(luks.host.text("/run/corium/locked/etc/systemd/network/10-lan.network")).toBe("[Match]\n");
});

test("a wrong recovery key opens nothing and changes no header", async () => {
  const luks = await createNode();
  const before = structuredClone(luks.headers);
  const unlocked = await unlockSystem(luks.host, devices, { key: fakeRecoveryKey(2), via: "network", bindToTpm: true });
  expect(unlocked).toMatchObject({ error: { code: "wrong-key" } });
  expect([luks.headers, listOpenVolumes(luks)]).toEqual([before, []]);
});

test.each([true, false])("the boot after an unlock needs no key only with consent to bind (%p)", async (bindToTpm) => {
  const luks = await createNode();
  luks.tpm = "tpm:changed";
  const unlocked = await unlockSystem(luks.host, devices, { key, via: "console", bindToTpm });
  expect([unlocked, listOpenVolumes(luks)]).toEqual([
    { ok: true, value: { isBoundToTpm: bindToTpm } },
    ["state", "data"],
  ]);
  luks.powerOff();
  luks.host.put("/dev/tpmrm0", "");
  expect(await boot(luks)).toBe(bindToTpm);
});

test.each(["console", "network"] as const)("only the network exposes the recovery key (%s)", async (via) => {
  const { host } = await createNode();
  await unlockSystem(host, devices, { key, via, bindToTpm: false });
  expect(await readSystemVolumeHeader(host, devices.state)).toMatchObject({
    value: { recoveryKey: { isExposed: via === "network" } },
  });
});
