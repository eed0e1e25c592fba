/**
 * Learns the DHCP addresses of booting machines from their requests. iPXE and the installer send a client identifier, and
 * the initramfs sends none. ISC dhcpd takes that for two clients, so the installer returns to the address that iPXE had.
 */
import { OVERLAY_FILE, START_SCRIPT } from "./model.ts";

const IPXE_FILES: ReadonlySet<string> = new Set([START_SCRIPT, "boot.ipxe", OVERLAY_FILE]);
const INITRAMFS_FILES: ReadonlySet<string> = new Set(["root.squashfs", "initrd"]);

export interface LeaseTracker {
  readonly recordRequest: (mac: string, address: string, fileName: string) => void;
  /** Lists the most likely address first. An address that another machine has used since is left out. */
  readonly listInstallerAddresses: (mac: string) => readonly string[];
}

export function createLeaseTracker(): LeaseTracker {
  const ipxeAddresses = new Map<string, string>();
  const initramfsAddresses = new Map<string, string>();
  const macsByAddress = new Map<string, string>();
  return {
    recordRequest: (mac, address, fileName) => {
      macsByAddress.set(address, mac);
      if (IPXE_FILES.has(fileName)) ipxeAddresses.set(mac, address);
      if (INITRAMFS_FILES.has(fileName)) initramfsAddresses.set(mac, address);
    },
    listInstallerAddresses: (mac) => {
      const initramfsAddress = initramfsAddresses.get(mac);
      if (initramfsAddress === undefined) return [];
      const addresses = new Set([ipxeAddresses.get(mac) ?? initramfsAddress, initramfsAddress]);
      return [...addresses].filter((address) => macsByAddress.get(address) === mac);
    },
  };
}
