/** Opens the system volumes with the TPM at boot, or prepares the locked state. */
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { LOCKED_REASON_PATH } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { readSystemVolumeHeader } from "../../luks/system/header.ts";
import { checkVolumePair } from "../../luks/system/mapping.ts";
import {
  type SystemVolume,
  type SystemVolumeDevices,
  type UnlockRecord,
  listSystemVolumes,
} from "../../luks/system/model.ts";
import { closeSystemVolume, openSystemVolume } from "../../luks/system/volumes.ts";
import { finishSystemReset } from "./recreate.ts";
import { listUnlockableVolumes } from "./unlock.ts";

const TPM_DEVICE = "/dev/tpmrm0";
const TPM_WAIT = { intervalMs: 100, timeoutMs: 10_000 };
/** The initramfs uses this directory in place of the persistent copy of /etc. */
const LOCKED_ETC = "/run/corium/locked/etc";

/** Returns true if the volumes are open. Otherwise it writes the reason and the files that a locked node needs. */
export async function openSystemAtBoot(
  host: Host,
  devices: SystemVolumeDevices,
  report: (line: string) => void,
): Promise<boolean> {
  const hasTpm = await pollUntil(host.clock, TPM_WAIT, async () => {
    const device = await host.files.stat(TPM_DEVICE);
    return device.ok && device.value !== null;
  });
  const problem = hasTpm
    ? await openWithTpm(host, devices, report)
    : appError("no-tpm2", "no TPM 2 was found; it may be disabled in the firmware setup");
  if (problem === undefined) return true;
  // A locked node keeps no volume open, not even one that the TPM has unlocked.
  for (const volume of listSystemVolumes(devices)) await closeSystemVolume(host, volume);
  for (const line of [`this node is locked: ${problem.message}`, ...(problem.details ?? [])]) report(line);
  await host.files.write(LOCKED_REASON_PATH, `${problem.message}\n`, { mode: 0o644 });
  const header = await readSystemVolumeHeader(host, devices.state);
  if (header.ok && header.value.unlockRecord !== undefined) await writeLockedEtc(host, header.value.unlockRecord);
  return false;
}

async function openWithTpm(
  host: Host,
  devices: SystemVolumeDevices,
  report: (line: string) => void,
): Promise<AppError | undefined> {
  const reset = await finishSystemReset(host, devices, report);
  if (!reset.ok) return { ...reset.error, message: `failed to finish the reset: ${reset.error.message}` };
  const volumes = await listUnlockableVolumes(host, devices);
  for (const volume of volumes) {
    const opened = await openSystemVolume(host, volume, "tpm2");
    if (opened.ok) continue;
    return opened.error.code === "modified"
      ? opened.error
      : { ...opened.error, message: await explainRefusal(host, volume) };
  }
  const paired = volumes.length > 1 ? await checkVolumePair(host, devices) : undefined;
  return paired?.ok === false ? paired.error : undefined;
}

async function explainRefusal(host: Host, { role, path }: SystemVolume): Promise<string> {
  const header = await readSystemVolumeHeader(host, path);
  if (!header.ok) return `the LUKS header of the ${role} partition cannot be read`;
  if (!header.value.hasTpmSlot) return `the ${role} partition is not bound to a TPM`;
  return "the TPM did not release the key; the firmware, its Secure Boot settings or the motherboard have changed";
}

/** A file that cannot be written is skipped, because the console can unlock the node without any of them. */
async function writeLockedEtc({ files }: Host, { hostname, machineId, networkFiles }: UnlockRecord): Promise<void> {
  const contents = [
    ["hostname", `${hostname}\n`],
    ["machine-id", `${machineId}\n`],
    ...Object.entries(networkFiles).map(([name, text]) => [`systemd/network/${name}`, text] as const),
  ] as const;
  for (const directory of ["", "/systemd", "/systemd/network"])
    await files.mkdir(LOCKED_ETC + directory, { mode: 0o755 });
  for (const [path, text] of contents) await files.write(`${LOCKED_ETC}/${path}`, text, { mode: 0o644 });
}
