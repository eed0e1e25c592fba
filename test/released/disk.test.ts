/** Tests this release against the system disks of earlier ones (README.md). */
import { describe, expect, test } from "bun:test";
import { decodeBootEnv, decodeSlotEnv, encodeBootEnv } from "../../boot/bootenv.ts";
import { planDiskLayout, renderSfdiskScript } from "../../boot/layout.ts";
import {
  MIRRORED_PARTITION_ROLES,
  derivePartitionUuids,
  deriveSecondDiskId,
  deriveSystemArrayUuid,
  formatHexAsGuid,
  getSystemArrayName,
} from "../../boot/uuids.ts";
import { listRecoveryKeys } from "../../cctl/store/recovery-keys.ts";
import { VERIFIED_BOOT_FLAG_PATH } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { isUnlockIdentitySigned } from "../../lib/pki/unlock-identity.ts";
import { readSystemVolumeHeader } from "../../luks/system/header.ts";
import { checkVolumePair } from "../../luks/system/mapping.ts";
import { systemVolumeLabel } from "../../luks/system/model.ts";
import { openSystemVolume } from "../../luks/system/volumes.ts";
import type { FakeLuksHeader } from "../support/fake-cryptsetup/model.ts";
import { FAKE_SYSTEM_DEVICES, FAKE_SYSTEM_VOLUMES, FakeSystemLuks } from "../support/fake-cryptsetup/system-volumes.ts";
import { openReleasedStore, readFixture, readJsonFixture } from "./fixtures.ts";
import { unwrap } from "../support/unwrap.ts";

const INSTALLATION = "0f1e2d3c4b5a49788796a5b4c3d2e1f0";

describe("an installation of c14db39", () => {
  test.each([
    ["first", INSTALLATION, 512],
    ["second", deriveSecondDiskId(INSTALLATION), 4096],
  ] as const)("has the partitions that this release expects on its %s disk", (name, id, sectorBytes) => {
    const layout = planDiskLayout({
      diskSizeBytes: 16 * 2 ** 30,
      sectorBytes,
      rootImageBytes: 155 * 2 ** 20,
      diskGuid: formatHexAsGuid(id),
      partUuids: derivePartitionUuids(id),
    });
    expect(renderSfdiskScript(unwrap(layout))).toBe(readFixture(`c14db39/${name}-disk.sfdisk`).toString());
  });

  test("has the arrays that this release expects", () => {
    const arrays = MIRRORED_PARTITION_ROLES.map(
      (role) => [getSystemArrayName(role), deriveSystemArrayUuid(INSTALLATION, role)] as const,
    );
    expect(Object.fromEntries(arrays)).toEqual(readJsonFixture<Record<string, string>>("c14db39/arrays.json"));
  });

  test("has a boot environment that is read, and written back byte for byte", () => {
    const bytes = readFixture("c14db39/boot.grubenv");
    const env = unwrap(decodeBootEnv(bytes));
    const state = { A: "good", B: "void" } as const;
    expect(env).toEqual({ id: INSTALLATION, generation: 100_000_002, good: "A", try: "B", state });
    expect(bytes.equals(encodeBootEnv(env))).toBe(true);
  });

  test("has a slot whose release and kernel arguments are read", () => {
    expect(decodeSlotEnv(readFixture("c14db39/slot.grubenv").toString())).toEqual({
      version: "0.1.0",
      rootHash: "ab".repeat(32),
      hashOffsetBytes: 4096,
      args: "console=ttyS0,115200 hostname=n1",
    });
  });
});

describe("an encrypted system of 8d5b85a8", () => {
  async function bootLockedNode() {
    const luks = new FakeSystemLuks({ files: { [VERIFIED_BOOT_FLAG_PATH]: "" } });
    const headers = readJsonFixture<Record<string, FakeLuksHeader>>("8d5b85a8/luks-headers.json");
    for (const [path, header] of Object.entries(headers)) luks.headers.set(path, header);
    const operator = openReleasedStore("8d5b85a8");
    return { luks, operator, pin: unwrap(await operator.store.nodes())[0]! };
  }

  test("opens with the recovery key in that release's store, and its volumes belong together", async () => {
    const { luks, operator, pin } = await bootLockedNode();
    const { keys } = await listRecoveryKeys(operator, pin);
    expect(keys).toHaveLength(1);
    for (const volume of FAKE_SYSTEM_VOLUMES) {
      expect(luks.headers.get(volume.path)?.label).toBe(systemVolumeLabel(volume.role));
      expect(await openSystemVolume(luks.host, volume, keys[0]!.key)).toEqual(ok(undefined));
    }
    expect(await checkVolumePair(luks.host, FAKE_SYSTEM_DEVICES)).toEqual(ok(undefined));
  });

  test("shows its key slots, and an unlock identity that the pinned node has signed", async () => {
    const { luks, pin } = await bootLockedNode();
    const header = unwrap(await readSystemVolumeHeader(luks.host, FAKE_SYSTEM_DEVICES.state));
    expect(header).toMatchObject({ hasTpmSlot: true, recoveryKey: { isExposed: false }, hasResetMarker: false });
    const api = header.unlockRecord?.api;
    if (api === undefined) throw new Error("the header has no unlock identity");
    expect(fingerprintOfPem(api.nodeCertificate)).toBe(pin.fingerprint);
    expect(isUnlockIdentitySigned(fingerprintOfPem(api.certificate) ?? "", api)).toBe(true);
  });
});
