import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { readSystemVolumeHeader } from "../../luks/system/header.ts";
import { digestRecoveryKey } from "../../luks/system/recovery-key.ts";
import type { NewRecoveryKey } from "../../luks/system/volumes.ts";
import { createInMemoryState } from "../../state/open.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import {
  FAKE_SYSTEM_DEVICES as devices,
  fakeEncryptedSystem,
  fakeRecoveryKey,
  FakeSystemLuks,
} from "../../test/support/fake-cryptsetup/system-volumes.ts";
import { executeSteps } from "../machine/execute.ts";
import { systemFilesystemsExecutor } from "./create-filesystems.ts";
import { closeLeftoverSystemVolumes, closeVolumesExecutor, createEncryptVolumesExecutor } from "./encrypt-volumes.ts";
import type { InstallerCloseVolumesStep, InstallerEncryptStep } from "./model.ts";

const [key, otherKey] = [fakeRecoveryKey(1), fakeRecoveryKey(2)];
const { journal } = createInMemoryState();

async function encryptAndClose({ host }: FakeSystemLuks, recoveryKey: NewRecoveryKey) {
  await closeLeftoverSystemVolumes(host);
  return executeSteps<InstallerEncryptStep | InstallerCloseVolumesStep>(
    [
      { kind: "install:encrypt", id: "install:encrypt", title: "encrypt", devices },
      { kind: "install:close", id: "install:close", title: "close", devices },
    ],
    { "install:encrypt": createEncryptVolumesExecutor(recoveryKey), "install:close": closeVolumesExecutor },
    { host, secrets: new Map(), journal, inventory: async () => ok({ disks: [], arrays: [], unknown: [] }) },
  );
}

const countFormats = ({ host }: FakeSystemLuks): number =>
  host.calls.filter((call) => call.includes("luksFormat")).length;

test.each([
  ["a power loss", "the same", key],
  ["a power loss", "another", otherKey],
  ["a crash", "the same", key],
] as const)("after %s at any call, an attempt with %s key completes both volumes", async (fate, _, nextKey) => {
  for (let call = 1; ; call += 1) {
    const luks = new FakeSystemLuks();
    luks.host.dieAt(call, "during");
    const outcome = await encryptAndClose(luks, { key }).catch((thrown: unknown) => thrown);
    if (!(outcome instanceof MachineDied)) return expect(call).toBeGreaterThan(50);
    if (fate === "a crash") luks.host.respawn();
    else luks.powerOff();
    expect(await encryptAndClose(luks, { key: nextKey })).toEqual(ok(undefined));
    expect([...luks.headers.values()].map(({ label, slots }) => [label, ...Object.values(slots)])).toEqual([
      ["corium.state", "tpm:first", nextKey.reveal()],
      ["corium.data", "tpm:first", nextKey.reveal()],
    ]);
    expect(luks.host.paths("/dev/mapper")).toEqual([]);
  }
});

test("keeps complete volumes, and updates the copy for the recipients", async () => {
  const luks = await fakeEncryptedSystem(key);
  expect(await encryptAndClose(luks, { key, encryptedKey: "copy" })).toEqual(ok(undefined));
  expect(countFormats(luks)).toBe(2);
  expect(await readSystemVolumeHeader(luks.host, devices.state)).toMatchObject({
    value: { recoveryKey: { encryptedKey: "copy", digest: digestRecoveryKey(key) } },
  });
});

test("formats complete volumes again if the TPM no longer unlocks them", async () => {
  const luks = await fakeEncryptedSystem(key);
  luks.tpm = "tpm:second";
  expect(await encryptAndClose(luks, { key })).toEqual(ok(undefined));
  expect(countFormats(luks)).toBe(4);
});

test("an unencrypted installation wipes a LUKS header before it creates a filesystem", async () => {
  const { host } = await fakeEncryptedSystem(key);
  for (const name of ["wipefs", "mkfs.ext4", "e2label"]) host.programs.set(name, () => "");
  const filesystems = [devices.state, "/dev/blank"].map((path) => ({ path, uuid: "u", label: "l" }));
  await systemFilesystemsExecutor.run(
    { kind: "install:state", id: "install:state", title: "", filesystems },
    { host, secrets: new Map(), report: () => undefined },
  );
  expect(host.calls.filter((call) => /wipefs|mkfs/.test(call))).toEqual([
    "exec wipefs --all /dev/vda7",
    "exec mkfs.ext4 -q -F -U u /dev/vda7",
    "exec mkfs.ext4 -q -F -U u /dev/blank",
  ]);
});
