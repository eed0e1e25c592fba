import { expect, test } from "bun:test";
import {
  FAKE_SYSTEM_DEVICES,
  fakeEncryptedSystem,
  fakeRecoveryKey,
} from "../../test/support/fake-cryptsetup/system-volumes.ts";
import { readSystemVolumeHeader, removeResetMarker, writeResetMarker, writeUnlockRecord } from "./header.ts";

const path = FAKE_SYSTEM_DEVICES.state;
const record = { hostname: "shop-1", machineId: "a".repeat(32), networkFiles: { "40-corium-eth0.network": "x" } };

test("reads back each token that was written", async () => {
  const { host } = await fakeEncryptedSystem(fakeRecoveryKey(1));
  await writeUnlockRecord(host, path, record);
  await writeResetMarker(host, path);
  expect(await readSystemVolumeHeader(host, path)).toMatchObject({
    value: { hasTpmSlot: true, recoveryKey: { isExposed: false }, unlockRecord: record, hasResetMarker: true },
  });
  await removeResetMarker(host, path);
  expect(await readSystemVolumeHeader(host, path)).toMatchObject({ value: { hasResetMarker: false } });
});

test.each([{ networkFiles: { "../passwd.network": "" } }, { hostname: "a\nb" }, { machineId: "" }])(
  "ignores an unlock record with %j",
  async (change) => {
    const { host } = await fakeEncryptedSystem();
    await writeUnlockRecord(host, path, { ...record, ...change });
    const header = await readSystemVolumeHeader(host, path);
    expect(header.ok && header.value.unlockRecord).toBeUndefined();
  },
);

test("names the device that has no header", async () => {
  const { host } = await fakeEncryptedSystem();
  const header = await readSystemVolumeHeader(host, "/dev/vdb");
  expect(header.ok || header.error.message).toContain("failed to read the LUKS header of /dev/vdb");
});
