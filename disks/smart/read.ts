/** Asks one disk for its health. Changes none of its settings and starts no self-test. */
import type { Host } from "../../lib/core/ports.ts";
import { EXIT_ASLEEP, parseSmart, type SmartReading, type SmartSilence } from "./parse.ts";

const TIMEOUT_MS = 60_000;

export async function readSmart(host: Host, kernelName: string): Promise<SmartReading | SmartSilence> {
  // virtio, Xen and MMC disks have no SMART.
  if (!/^(sd|nvme)/.test(kernelName)) return "unsupported";
  const asked = ["--json", "--info", "--health", "--attributes", `--nocheck=standby,${EXIT_ASLEEP}`];
  const argv = ["smartctl", ...asked, ...(await optionsFor(host, kernelName)), `/dev/${kernelName}`];
  return parseSmart(await host.exec({ argv, timeoutMs: TIMEOUT_MS }));
}

/** Detecting the type may wake a disk (smartctl(8), `--nocheck`), so it is named where it is known. */
async function optionsFor(host: Host, kernelName: string): Promise<readonly string[]> {
  if (kernelName.startsWith("nvme")) return ["--device=nvme"];
  const vendor = await host.files.readText(`/sys/block/${kernelName}/device/vendor`);
  // SCSI disks keep their counters in the error log.
  return vendor.ok && vendor.value.trim() === "ATA" ? ["--device=sat"] : ["--log=error"];
}
