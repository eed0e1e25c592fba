/** Unlocks a locked node with its recovery key and continues the boot. The locked console and API both call this. */
import type { UnlockSystemAnswer } from "../../api/encryption.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { readSystemVolumeHeader, writeRecoveryKeyToken } from "../../luks/system/header.ts";
import { recordVolumePair } from "../../luks/system/mapping.ts";
import { type SystemVolume, type SystemVolumeDevices, listSystemVolumes } from "../../luks/system/model.ts";
import { bindSystemVolumeToTpm, openSystemVolume, testSystemCredential } from "../../luks/system/volumes.ts";

/** This file holds `console` or `network` once the volumes are open. The unit that resumes the boot reads it. */
const UNLOCKED_BY_PATH = "/run/corium/locked/unlocked-by";
/** This file exists if unlocking also bound the volumes. With verified boot, a running node cannot test that. */
export const BOUND_AT_UNLOCK_PATH = "/run/corium/bound-to-tpm";
const RESUME_BOOT_UNIT = "corium-resume-boot.service";

export interface UnlockOptions {
  readonly key: Secret;
  readonly via: "console" | "network";
  readonly bindToTpm: boolean;
}

/**
 * Leaves out a data volume whose header cannot be read. The node then boots without it and reports that, as it does
 * with a damaged data partition that is not encrypted.
 */
export async function listUnlockableVolumes(
  host: Host,
  devices: SystemVolumeDevices,
): Promise<readonly SystemVolume[]> {
  const hasData = (await readSystemVolumeHeader(host, devices.data)).ok;
  return listSystemVolumes(devices).filter(({ role }) => hasData || role === "state");
}

/** Opens both volumes. A wrong key changes nothing and gives the error code `wrong-key`. */
export async function unlockSystem(
  host: Host,
  devices: SystemVolumeDevices,
  { key, via, bindToTpm }: UnlockOptions,
): Promise<Result<UnlockSystemAnswer, AppError>> {
  const volumes = await listUnlockableVolumes(host, devices);
  for (const volume of volumes) {
    const opened = await openSystemVolume(host, volume, key);
    if (!opened.ok) return opened;
  }
  const marked = via === "network" ? await markRecoveryKeyExposed(host, devices.state) : ok(undefined);
  const bound = bindToTpm ? await bindAll(host, devices, volumes, key) : undefined;
  const recorded = await host.files.write(UNLOCKED_BY_PATH, via, { mode: 0o600 });
  if (!recorded.ok) return recorded;
  // A header that cannot be written must not keep the owner out.
  const problem = bound?.ok === false ? bound.error : marked.ok ? undefined : marked.error;
  return ok({ isBoundToTpm: bound?.ok === true, ...(problem !== undefined && { problem: formatError(problem) }) });
}

/** Mounts the unlocked volumes and restarts userspace on them. This ends the calling process within seconds. */
export const resumeBoot = (host: Host): Promise<Result<void, AppError>> =>
  host.systemd.start(RESUME_BOOT_UNIT, { noBlock: true });

async function markRecoveryKeyExposed(host: Host, path: string): Promise<Result<void, AppError>> {
  const header = await readSystemVolumeHeader(host, path);
  if (!header.ok) return header;
  const { recoveryKey } = header.value;
  return recoveryKey === undefined
    ? ok(undefined)
    : writeRecoveryKeyToken(host, path, { ...recoveryKey, isExposed: true });
}

async function bindAll(
  host: Host,
  devices: SystemVolumeDevices,
  volumes: readonly SystemVolume[],
  key: Secret,
): Promise<Result<void, AppError>> {
  for (const volume of volumes) {
    if ((await testSystemCredential(host, volume, "tpm2")).ok) continue;
    const bound = await bindSystemVolumeToTpm(host, volume, key);
    if (!bound.ok) return bound;
  }
  const paired = volumes.length > 1 ? await recordVolumePair(host, devices) : ok(undefined);
  return paired.ok ? host.files.write(BOUND_AT_UNLOCK_PATH, "", { mode: 0o600 }) : paired;
}
