/** Reads one disk's SMART health without changing its settings or starting a self-test. */
import type { Host } from "../../lib/core/ports.ts";
import { SMARTCTL_EXIT_ASLEEP, parseSmartctl, type SmartReading, type SmartSilence } from "./parse.ts";

const TIMEOUT_MS = 60_000;

export async function readSmartHealth(host: Host, kernelName: string): Promise<SmartReading | SmartSilence> {
  // virtio, Xen and MMC disks have no SMART.
  if (!/^(sd|nvme)/.test(kernelName)) return "unsupported";
  const flags = ["--json", "--info", "--health", "--attributes", `--nocheck=standby,${SMARTCTL_EXIT_ASLEEP}`];
  const argv = ["smartctl", ...flags, ...(await chooseDeviceOptions(host, kernelName)), `/dev/${kernelName}`];
  return parseSmartctl(await host.exec({ argv, timeoutMs: TIMEOUT_MS }));
}

/**
 * Passes the device type when it is known, because autodetection can wake a sleeping disk (smartctl(8), `--nocheck`).
 */
async function chooseDeviceOptions(host: Host, kernelName: string): Promise<readonly string[]> {
  if (kernelName.startsWith("nvme")) return ["--device=nvme"];
  const vendor = await host.files.readText(`/sys/block/${kernelName}/device/vendor`);
  // SCSI disks keep their counters in the error log.
  return vendor.ok && vendor.value.trim() === "ATA" ? ["--device=sat"] : ["--log=error"];
}
