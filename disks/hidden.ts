/** Detects NVMe disks that the firmware hides behind an Intel SATA controller, where Linux cannot use them. */
import type { Host } from "../lib/core/ports.ts";

const AHCI_DRIVER_DIRECTORY = "/sys/bus/pci/drivers/ahci";

/** Returns a message that names the cause and the fix, or undefined if no disk is known to be hidden. */
export async function readHiddenDisksNotice({ files }: Pick<Host, "files">): Promise<string | undefined> {
  const names = await files.list(AHCI_DRIVER_DIRECTORY);
  let count = 0;
  for (const address of (names.ok ? names.value : []).filter((name) => name.includes(":"))) {
    const text = await files.readText(`${AHCI_DRIVER_DIRECTORY}/${address}/remapped_nvme`);
    count += (text.ok && Number(text.value)) || 0;
  }
  if (count === 0) return undefined;
  const disks = count === 1 ? "1 NVMe disk is" : `${count} NVMe disks are`;
  return `${disks} hidden because the SATA mode is "RAID On" (Intel RST); set it to AHCI in the firmware setup`;
}
