/** Sets up a machine whose state and data partitions can be encrypted. */
import type { Secret } from "../../../lib/core/secret.ts";
import { listSystemVolumes } from "../../../luks/system/model.ts";
import { generateRecoveryKey } from "../../../luks/system/recovery-key.ts";
import { createSystemVolume } from "../../../luks/system/volumes.ts";
import { mirrorFileWriteToDisk } from "../fake-disks/mounts.ts";
import { createSystemDisks } from "../fake-disks/system-disks.ts";
import { type FakeHost, type FakeHostOptions, fakeHost } from "../fake-host.ts";
import { FakeLuksState, opensWithKey } from "./model.ts";
import { createLuksPrograms } from "./programs.ts";

export const FAKE_SYSTEM_DEVICES = { state: "/dev/vda7", data: "/dev/vda8" } as const;
export const FAKE_SYSTEM_VOLUMES = listSystemVolumes(FAKE_SYSTEM_DEVICES);

/** Returns a valid recovery key that repeats the nth letter of the alphabet of such keys. */
export const fakeRecoveryKey = (n: number): Secret =>
  generateRecoveryKey({ bytes: (count) => new Uint8Array(count).fill(n) });

export class FakeSystemLuks extends FakeLuksState {
  readonly host: FakeHost;

  constructor(options: FakeHostOptions = {}) {
    super(createSystemDisks(false), "tpm:first");
    const programs = { ...createLuksPrograms(this), ...options.programs };
    this.host = fakeHost({
      onWrite: (path, node) => mirrorFileWriteToDisk(this.machine, path, node),
      ...options,
      programs,
    });
  }

  /** Returns true if the key unlocks every header. */
  unlocksAll(key: Secret): boolean {
    return this.headers.size > 0 && this.headers.values().every((header) => opensWithKey(header, key.reveal()));
  }

  powerOff(): void {
    this.host.boot();
    for (const mapping of this.open.keys()) this.unmap(mapping, this.host);
    this.machine.restart();
    this.hasLeftInitramfs = false;
  }
}

/** Returns a machine whose system volumes exist. Without `key` they have no recovery key, as after a reset. */
export async function fakeEncryptedSystem(key?: Secret, options?: FakeHostOptions): Promise<FakeSystemLuks> {
  const luks = new FakeSystemLuks(options);
  for (const volume of FAKE_SYSTEM_VOLUMES) {
    const created = await createSystemVolume(luks.host, volume, key && { key });
    if (!created.ok) throw new Error(created.error.message);
  }
  return luks;
}

/** The files of a machine with a TPM 2 that booted with Secure Boot. */
export const SECURE_BOOT_TPM_FILES = {
  "/sys/class/tpm/tpm0/tpm_version_major": "2\n",
  "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c": new Uint8Array([6, 0, 0, 0, 1]),
} as const;

/** Gives another host the programs that test a TPM. The returned state decides whether the TPM works. */
export function addFakeTpmPrograms(host: FakeHost): FakeLuksState {
  const luks = new FakeSystemLuks();
  for (const [name, program] of Object.entries(createLuksPrograms(luks)))
    if (name === "cryptsetup" || name === "systemd-cryptenroll") host.programs.set(name, program);
  return luks;
}
