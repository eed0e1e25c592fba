/** Reads one disk's SMART health without changing its settings or starting a self-test. */
import type { Host } from "../../lib/core/ports.ts";
import {
  SMARTCTL_EXIT_ASLEEP,
  SSD_STATISTICS_PAGE,
  parseEmmcWear,
  parseSmartctl,
  type SmartReading,
  type SmartSilence,
} from "./parse.ts";

const TIMEOUT_MS = 60_000;

export async function readSmartHealth(host: Host, kernelName: string): Promise<SmartReading | SmartSilence> {
  if (kernelName.startsWith("mmcblk")) {
    const read = (name: string) => readAttribute(host, kernelName, `device/${name}`);
    return parseEmmcWear(await read("life_time"), await read("pre_eol_info"));
  }
  // virtio and Xen disks have no SMART.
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
  // SCSI disks keep their counters in the error log, and ignore the ATA option.
  const isAta = (await readAttribute(host, kernelName, "device/vendor")) === "ATA";
  // USB bridges often call an SSD rotational.
  const isHardDisk = isAta && (await readAttribute(host, kernelName, "queue/rotational")) === "1";
  return [isAta ? "--device=sat" : "--log=error", ...(isHardDisk ? [] : [`--log=devstat,${SSD_STATISTICS_PAGE}`])];
}

async function readAttribute({ files }: Host, kernelName: string, name: string): Promise<string> {
  const text = await files.readText(`/sys/block/${kernelName}/${name}`);
  return text.ok ? text.value.trim() : "";
}
