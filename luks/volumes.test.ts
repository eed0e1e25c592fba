/**
 * Tests manual operations on a LUKS volume: creating recovery keys, unlocking, and rebinding to a TPM whose
 * measurements have changed.
 */
import { describe, expect, test } from "bun:test";
import type { AppError } from "../lib/core/app-error.ts";
import { formatError } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { FakeDataVolume } from "../test/support/fake-cryptsetup/data-volume.ts";
import type { FakeLuksKeySlot } from "../test/support/fake-cryptsetup/model.ts";
import type { FakeHost } from "../test/support/fake-host.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import {
  createLuksRecoveryKey,
  readTpmFacts,
  unlockLuksVolumeAndRebindTpm,
  createLuksStatusReader,
} from "./volumes.ts";
import type { RecordedLuksVolume } from "./model.ts";
import { unwrap } from "../test/support/unwrap.ts";

const uuid = "11111111-2222-4333-8444-555555555555";
const vault: RecordedLuksVolume = { name: "vault", uuid, unlock: "tpm2" };
const unit = "systemd-cryptsetup@corium\\x2dluks\\x2dvault.service";

function createMachine(slots: FakeLuksKeySlot[] = [{ kind: "tpm2", opens: "a:7" }]): {
  luks: FakeDataVolume;
  host: FakeHost;
} {
  const luks = new FakeDataVolume({ uuid, label: "corium-vault", slots });
  const host = fakeHost({
    files: { [`/dev/disk/by-uuid/${uuid}`]: "", "/sys/class/tpm/tpm0/tpm_version_major": "2\n" },
    programs: luks.programs,
    units: { [unit]: { onStart: (fake) => luks.openByCrypttab("corium-luks-vault", fake) } },
  });
  host.put("/etc/crypttab", `corium-luks-vault UUID=${uuid} none luks,tpm2-device=auto\n`);
  return { luks, host };
}

const errorCodeOf = (result: Result<unknown, AppError>): string => (result.ok ? "ok" : result.error.code);
const slotsOf = (luks: FakeDataVolume): readonly FakeLuksKeySlot[] => luks.describe()?.slots ?? [];
const secret = (text: string): Secret => new Secret("key", text);

describe("creating a recovery key", () => {
  test("uses the TPM to enroll the key, and never puts the key on a command line or in a file", async () => {
    const { luks, host } = createMachine();
    const key = unwrap(await createLuksRecoveryKey(host, vault, false));
    expect(key.reveal()).toBe("recovery-1");
    expect(slotsOf(luks).map(({ kind }) => kind)).toEqual(["tpm2", "recovery"]);
    expect(host.calls.filter((call) => call.includes("recovery-1"))).toEqual([]);
    expect(host.paths("/var/lib/corium")).toEqual([]);
  });

  test("creates a second key only as a replacement, which invalidates the first", async () => {
    const { luks, host } = createMachine();
    unwrap(await createLuksRecoveryKey(host, vault, false));
    expect(errorCodeOf(await createLuksRecoveryKey(host, vault, false))).toBe("has-recovery-key");
    expect(unwrap(await createLuksRecoveryKey(host, vault, true)).reveal()).toBe("recovery-2");
    expect(slotsOf(luks).map(({ opens }) => opens)).toEqual(["a:7", "recovery-2"]);
  });

  test('fails with "locked" once the TPM no longer unlocks the volume', async () => {
    const { luks, host } = createMachine();
    luks.tpm = "a:new";
    const minted = await createLuksRecoveryKey(host, vault, false);
    expect(errorCodeOf(minted)).toBe("locked");
    expect(slotsOf(luks)).toHaveLength(1);
  });
});

describe("unlocking a volume manually", () => {
  const recovery: FakeLuksKeySlot = { kind: "recovery", opens: "recovery-0" };
  const createLockedMachine = (): ReturnType<typeof createMachine> => {
    const fixture = createMachine([{ kind: "tpm2", opens: "a:7" }, recovery]);
    fixture.luks.tpm = "a:new";
    return fixture;
  };

  test("opens with the recovery key and rebinds to the TPM after firmware changed its measurements", async () => {
    const { luks, host } = createLockedMachine();
    expect(unwrap(await unlockLuksVolumeAndRebindTpm(host, vault, secret("recovery-0")))).toEqual({
      isReboundToTpm: true,
    });
    expect(luks.open.get("corium-luks-vault")).toBe("/dev/vdb");
    expect(slotsOf(luks)).toEqual([recovery, { kind: "tpm2", opens: "a:new" }]);
    expect(host.paths("/run/corium")).toEqual([]);
    expect(host.calls.filter((call) => call.includes("recovery-0"))).toEqual([]);
    // The unit that closes the volume at shutdown has taken it over.
    expect(host.unitTable.get(unit)?.activeState).toBe("active");
  });

  test("enrolls a new slot for a replacement TPM even if its measurements are the same", async () => {
    const { luks, host } = createLockedMachine();
    luks.tpm = "b:7";
    expect(unwrap(await unlockLuksVolumeAndRebindTpm(host, vault, secret("recovery-0")))).toEqual({
      isReboundToTpm: true,
    });
    expect(slotsOf(luks)).toEqual([recovery, { kind: "tpm2", opens: "b:7" }]);
  });

  test("leaves the volume open and reports the error without retrying if rebinding fails", async () => {
    const { luks, host } = createLockedMachine();
    luks.isEnrolmentBroken = true;
    const opened = unwrap(await unlockLuksVolumeAndRebindTpm(host, vault, secret("recovery-0")));
    expect(opened.isReboundToTpm).toBe(false);
    expect(formatError(opened.problem ?? { code: "ENOENT", message: "" })).toContain("No such file or directory");
    expect(luks.open.has("corium-luks-vault")).toBe(true);
    expect(slotsOf(luks)).toEqual([{ kind: "tpm2", opens: "a:7" }, recovery]);
    expect(host.calls.filter((call) => call.startsWith("exec systemd-cryptenroll"))).toHaveLength(1);
    expect(host.paths("/run/corium")).toEqual([]);
  });

  test("rejects a wrong key even if the TPM would unlock the volume", async () => {
    const { luks, host } = createMachine();
    expect(errorCodeOf(await unlockLuksVolumeAndRebindTpm(host, vault, secret("anything")))).toBe("wrong-key");
    expect(luks.open.size).toBe(0);
  });

  test("reports a missing TPM, an already open volume and a missing disk", async () => {
    const { luks, host } = createLockedMachine();
    luks.tpm = undefined;
    host.drop("/sys/class/tpm/tpm0/tpm_version_major");
    const opened = unwrap(await unlockLuksVolumeAndRebindTpm(host, vault, secret("recovery-0")));
    expect(opened.problem?.code).toBe("no-tpm2");
    expect(errorCodeOf(await unlockLuksVolumeAndRebindTpm(host, vault, secret("recovery-0")))).toBe("already-open");
    host.drop(`/dev/disk/by-uuid/${uuid}`);
    expect(errorCodeOf(await unlockLuksVolumeAndRebindTpm(host, { ...vault, name: "other" }, secret("x")))).toBe(
      "missing",
    );
  });
});

describe("volume status", () => {
  test("reports the volume's state and caches whether it has a recovery key", async () => {
    const { host } = createMachine();
    const read = createLuksStatusReader(host);
    expect(await read([vault])).toEqual([{ name: "vault", unlock: "tpm2", state: "locked", hasRecoveryKey: false }]);
    unwrap(await createLuksRecoveryKey(host, vault, false));
    const dumps = (): number => host.calls.filter((call) => call.includes("luksDump")).length;
    const before = dumps();
    expect((await read([vault]))[0]?.hasRecoveryKey).toBe(false);
    expect(dumps()).toBe(before);
    read.forget();
    expect((await read([vault]))[0]?.hasRecoveryKey).toBe(true);
    host.drop(`/dev/disk/by-uuid/${uuid}`);
    expect(await read([vault])).toEqual([{ name: "vault", unlock: "tpm2", state: "missing" }]);
    expect(await read([])).toEqual([]);
  });
});

test("reads Secure Boot from the fifth byte of its EFI variable and matches the acknowledgement as a whole word", async () => {
  const variable = "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";
  const read = async (cmdline: string, secureBoot?: number) => {
    const efi = secureBoot === undefined ? {} : { [variable]: new Uint8Array([6, 0, 0, 0, secureBoot]) };
    return readTpmFacts(fakeHost({ files: { "/proc/cmdline": cmdline, ...efi } }));
  };
  const withoutEfi = { isEfi: false, isSecureBoot: false, isAcknowledged: false };
  expect(await read("quiet\n")).toEqual(withoutEfi);
  expect(await read("quiet corium.luks-pcr7=acknowledged\n")).toEqual({ ...withoutEfi, isAcknowledged: true });
  expect(await read("xcorium.luks-pcr7=acknowledged corium.luks-pcr7=acknowledgedx\n")).toEqual(withoutEfi);
  expect(await read("", 1)).toEqual({ isEfi: true, isSecureBoot: true, isAcknowledged: false });
  expect(await read("", 0)).toEqual({ isEfi: true, isSecureBoot: false, isAcknowledged: false });
});
