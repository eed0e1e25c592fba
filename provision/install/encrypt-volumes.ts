/** Creates and opens the encrypted state and data partitions, and closes them before the disk becomes bootable. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { StepExecutor } from "../../lib/core/step.ts";
import { runOrFail } from "../../disks/tool.ts";
import { luksCloseArgv, syncDeviceArgv } from "../../luks/argv.ts";
import { readSystemVolumeHeader, writeRecoveryKeyToken } from "../../luks/system/header.ts";
import { checkVolumePair, isVerifiedBoot, recordVolumePair } from "../../luks/system/mapping.ts";
import {
  SYSTEM_VOLUME_ROLES,
  type SystemVolume,
  type SystemVolumeRole,
  listSystemVolumes,
  systemMappingName,
  systemMappingPath,
  systemVolumeLabel,
} from "../../luks/system/model.ts";
import { chooseInstallerPcrs } from "../../luks/system/pcrs.ts";
import { digestRecoveryKey } from "../../luks/system/recovery-key.ts";
import {
  type NewRecoveryKey,
  closeSystemVolume,
  createSystemVolume,
  openSystemVolume,
  testSystemCredential,
} from "../../luks/system/volumes.ts";
import { flushAndSettleDevice, probeSignature } from "./block-tools.ts";
import type { InstallerCloseVolumesStep, InstallerEncryptStep } from "./model.ts";

type Done = Promise<Result<void, AppError>>;

/** A dry run has no `recoveryKey`. */
export const createEncryptVolumesExecutor = (recoveryKey?: NewRecoveryKey): StepExecutor<InstallerEncryptStep> => ({
  argv: () => [],
  async check({ devices }, { host }) {
    const volumes = listSystemVolumes(devices);
    const isDone =
      recoveryKey !== undefined &&
      (await listOpenSystemVolumes(host)).length === volumes.length &&
      (await areUsable(host, volumes, recoveryKey.key)) &&
      (await checkVolumePair(host, devices)).ok;
    return ok(isDone ? "done" : "todo");
  },
  async run({ devices }, { host, report }) {
    if (recoveryKey === undefined) return fail("no-recovery-key", "the installer has no recovery key");
    const volumes = listSystemVolumes(devices);
    const isResumed = await areUsable(host, volumes, recoveryKey.key);
    for (const volume of volumes) {
      report(`${isResumed ? "unlocking" : "encrypting"} the ${volume.role} partition`);
      const prepared = isResumed
        ? await updateEncryptedKey(host, volume, recoveryKey)
        : await createSystemVolume(host, volume, recoveryKey, await chooseInstallerPcrs(host));
      const opened = prepared.ok ? await openSystemVolume(host, volume, recoveryKey.key) : prepared;
      const settled = opened.ok ? await flushAndSettleDevice(host, volume.path) : opened;
      if (!settled.ok) return settled;
    }
    return recordVolumePair(host, devices);
  },
});

/**
 * Returns true if every header is complete, and both the TPM and the recovery key unlock it. With verified boot, the TPM
 * unlocks nothing for a live system.
 */
async function areUsable(host: Host, volumes: readonly SystemVolume[], key: Secret): Promise<boolean> {
  for (const volume of volumes) {
    const isUsable =
      (await probeSignature(host, volume.path)).includes(`LABEL=${systemVolumeLabel(volume.role)}`) &&
      (await testSystemCredential(host, volume, key)).ok &&
      ((await isVerifiedBoot(host)) || (await testSystemCredential(host, volume, "tpm2")).ok);
    if (!isUsable) return false;
  }
  return true;
}

/** The document of an earlier attempt may have had other recipients. */
async function updateEncryptedKey(
  host: Host,
  { role, path }: SystemVolume,
  { key, encryptedKey }: NewRecoveryKey,
): Done {
  const header = await readSystemVolumeHeader(host, path);
  if (!header.ok) return header;
  const slot = header.value.recoveryKey?.slot;
  if (slot === undefined) return fail("no-recovery-key", `the ${role} partition has no recovery key slot`);
  return writeRecoveryKeyToken(host, path, {
    slot,
    isExposed: false,
    digest: digestRecoveryKey(key),
    ...(encryptedKey !== undefined && { encryptedKey }),
  });
}

export const closeVolumesExecutor: StepExecutor<InstallerCloseVolumesStep> = {
  argv: () => SYSTEM_VOLUME_ROLES.map((role) => luksCloseArgv(systemMappingName(role))),
  check: async (_step, { host }) => ok((await listOpenSystemVolumes(host)).length === 0 ? "done" : "todo"),
  async run({ devices }, { host }) {
    for (const volume of listSystemVolumes(devices)) {
      // udev probes a mapping after each write, and a mapping that it has open cannot be closed.
      const settled = await flushAndSettleDevice(host, systemMappingPath(volume.role));
      const closed = settled.ok ? await closeSystemVolume(host, volume) : settled;
      const synced = closed.ok ? await runOrFail(host, syncDeviceArgv(volume.path)) : closed;
      const flushed = synced.ok ? await flushAndSettleDevice(host, volume.path) : synced;
      if (!flushed.ok) return flushed;
    }
    return ok(undefined);
  },
};

async function listOpenSystemVolumes({ files }: Host): Promise<readonly SystemVolumeRole[]> {
  const open: SystemVolumeRole[] = [];
  for (const role of SYSTEM_VOLUME_ROLES) {
    const mapping = await files.stat(systemMappingPath(role));
    if (mapping.ok && mapping.value !== null) open.push(role);
  }
  return open;
}

/** Closes the mappings of an earlier attempt, which may have been made for another disk. */
export async function closeLeftoverSystemVolumes(host: Host): Done {
  for (const role of await listOpenSystemVolumes(host)) {
    const closed = await runOrFail(host, luksCloseArgv(systemMappingName(role)));
    if (!closed.ok) return closed;
  }
  return ok(undefined);
}
