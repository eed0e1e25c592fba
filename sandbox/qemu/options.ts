/** The options that describe a test VM. */
import type { Architecture } from "../../lib/core/architecture.ts";

export interface VmDiskOptions {
  /** The serial number that the guest sees, at most 20 characters. The harness also uses it to identify the disk. */
  readonly serial: string;
  /** The path of an existing image. If omitted, a raw image of `sizeMiB` is created and later deleted with the VM. */
  readonly path?: string;
  readonly sizeMiB?: number;
  /** The format of `path`; default raw. */
  readonly format?: "raw" | "qcow2";
  readonly bus?: "virtio" | "nvme" | "scsi";
  readonly sectorBytes?: 512 | 4096;
  /**
   * Puts a virtio or NVMe disk behind its own PCIe root port, so that `vm.pull` can unplug it. SCSI disks can always be
   * unplugged.
   */
  readonly isPullable?: boolean;
  /** Leaves the disk out until `vm.plug`, like one that spins up late. It must be a SCSI disk, or pullable. */
  readonly isLate?: boolean;
  /** The WWN of a SCSI disk, such as `0x5000000000000001`. Several disks may have the same one. */
  readonly wwn?: string;
  readonly bootIndex?: number;
  readonly isReadOnly?: boolean;
  /** The path of a dm-log-writes log that records every write and flush, so that tests can replay power losses. */
  readonly writeLog?: string;
}

/**
 * One image that is split into all of a VM's disks, with a single write log. Separate logs would lose the order of
 * writes across disks. The log does not record which disk was flushed, so a flush counts for all of them.
 */
export interface MultiDiskWriteLog {
  /** The path of the image, which must be at least as large as all disks together. */
  readonly path: string;
  /** Default raw. */
  readonly format?: "raw" | "qcow2";
  /** The dm-log-writes log. */
  readonly log: string;
}

export interface BootMediaOptions {
  readonly path: string;
  /** Default `cd`. */
  readonly as?: "cd" | "usb";
  readonly bootIndex?: number;
}

export interface LateCarrier {
  /** The delay. It starts at every boot when Linux sets the link up, so a slow emulator cannot hide it. */
  readonly seconds: number;
  /**
   * Also holds the delay back until the console shows this text, because an emulated program can take longer to start
   * than the delay lasts. A boot that does not print the text within 40 s goes on without it.
   */
  readonly after?: RegExp;
}

/** The ways in which a VM can differ from QEMU's ideal machine. `VmDiskOptions` and `Vm` have those of its disks. */
export interface VmTraits {
  /** Delays the carrier of the first network interface. Firmware that boots from the network has a carrier at once. */
  readonly lateCarrier?: LateCarrier;
  /** Adds a port with a carrier on 10.0.3.0/24, where DHCP offers 10.0.3.15 and a default route. */
  readonly hasSecondNetwork?: boolean;
  /** Adds a USB network interface, on which a BMC leases 169.254.1.15 without a gateway. */
  readonly hasBmc?: boolean;
  /**
   * The time of the real-time clock at power-on in UTC, such as `2019-03-01T00:00:00`. Defaults to now. A reboot keeps
   * the time that the guest has set.
   */
  readonly clock?: string;
  /** Lets the guest's default NTP servers respond, as on a site with internet access. No other name resolves. */
  readonly hasNtpPool?: boolean;
  /** Resets the UEFI variables, and with them the boot entries, at every power-on. */
  readonly losesBootEntries?: boolean;
}

export interface VmOptions extends VmTraits {
  /** The name used for the VM's logs in out/vm-logs. */
  readonly name: string;
  /** Default amd64. */
  readonly architecture?: Architecture;
  /** Default bios. An arm64 machine always has UEFI firmware, unless it boots a kernel directly. */
  readonly firmware?: "bios" | "ovmf";
  /** Runs OVMF with Secure Boot. A new variable file then starts with Microsoft's keys enrolled. */
  readonly hasSecureBoot?: boolean;
  /** The file for OVMF's variables (boot entries), which persists between starts of a VM. It is created if missing. */
  readonly firmwareVars?: string;
  readonly memoryMiB?: number;
  /** Defaults to 1, because two emulated VMs with two CPUs each stall one another on a two-CPU host. */
  readonly cpus?: number;
  /** A QEMU CPU model such as `qemu64`, to use instead of one that can run Corium. */
  readonly cpuModel?: string;
  /** Boots this kernel directly, bypassing the firmware's boot process. */
  readonly kernel?: { readonly path: string; readonly initrd?: string; readonly append: string };
  /** ISO images, and raw images attached as USB drives. */
  readonly media?: readonly BootMediaOptions[];
  readonly disks?: readonly VmDiskOptions[];
  /** If set, the disks are consecutive slices of this image, each `sizeMiB` long. */
  readonly sharedLog?: MultiDiskWriteLog;
  /**
   * Boots from the network with the interface's iPXE ROM. `file` is the boot file that DHCP announces: a file in
   * `directory` (served by TFTP) or an http URL (the host is 10.0.2.2).
   */
  readonly pxe?: { readonly directory?: string; readonly file: string };
  /**
   * Connects the first network interface to a tap device instead of QEMU's user network, and gives it boot index 0.
   * `enter` is the argv prefix that enters the device's network namespace. Without the interface's iPXE ROM, OVMF uses
   * its own PXE client.
   */
  readonly tap?: { readonly enter: readonly string[]; readonly name: string; readonly hasIpxeRom: boolean };
  /** Guest TCP ports to forward to 127.0.0.1. `vm.port(7443)` returns the host port. */
  readonly forwards?: readonly number[];
  /**
   * Fixed host ports by guest port, so that clients find a restarted VM at the same address. Other forwards get a free
   * port.
   */
  readonly hostPorts?: Readonly<Record<number, number>>;
  /**
   * Lets the guest reach whatever the host can reach, with the host's DNS server; `hasNtpPool` then has no effect. By
   * default, it reaches only the host's loopback and its own networks, and no name resolves.
   */
  readonly hasInternet?: boolean;
  /** Leaves only the forwarded ports: the lease names no gateway or DNS server, and the host is unreachable. */
  readonly isRestricted?: boolean;
  /** Adds a second network interface on a private LAN, shared by all VMs that use the same port. */
  readonly lan?: { readonly port: number; readonly mac: string };
  /**
   * MAC addresses of extra network interfaces, which are connected only to each other through a hub. `setLink` calls
   * them `card0`, `card1`, ….
   */
  readonly extraNicMacs?: readonly string[];
  /**
   * Adds a graphics card, for which the emulator has to draw every console line. The default is none, as on many
   * servers.
   */
  readonly hasScreen?: boolean;
  /**
   * The MAC address of the first network interface. VMs cloned from one disk each need their own. Defaults to
   * 52:54:00:12:34:56.
   */
  readonly mac?: string;
  /** If false, the VM has no ttyS0 and `vm.console` stays empty. The root shell is still on ttyS1. Defaults to true. */
  readonly hasSerialConsole?: boolean;
  /** Adds a second serial port for the root shell (shell.ts). Defaults to true. */
  readonly shell?: boolean;
  /** Makes QEMU exit when the guest reboots, which `vm.waitExit` can wait for. */
  readonly isRebootExit?: boolean;
  /** The path of a pcap file that records the first network interface's traffic. */
  readonly capture?: string;
  /** Extra SMBIOS OEM strings, used to pass systemd credentials. */
  readonly oemStrings?: readonly string[];
  /**
   * Adds a TPM 2 that keeps its state in this directory, which is created if missing. A different directory is a
   * different TPM.
   */
  readonly tpm?: string;
  /** Lets the watchdog reset the VM. Up to QEMU 7.2, the chipset by default does nothing when its watchdog expires. */
  readonly canWatchdogReset?: boolean;
  readonly extraArgs?: readonly string[];
}

/** The host's address as seen by a guest on QEMU's user network. */
export const QEMU_HOST_ADDRESS = "10.0.2.2";

/**
 * The kernel argument that turns off address randomization. QEMU translates a library again for each address at which
 * it is mapped, which takes up much of an emulated first boot.
 */
export const DISABLE_ASLR_ARGUMENT = "norandmaps";
