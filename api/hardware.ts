/** The types of the hardware report. */

/**
 * A machine's hardware, for display only. An absent field is unknown, whereas an empty list means that there is none.
 * Strings come from firmware and devices, and may contain any character.
 */
export interface HardwareReport {
  readonly machine?: HardwareProduct;
  readonly board?: HardwareProduct;
  readonly firmware?: HardwareFirmware;
  /** Absent on a machine that booted through BIOS. */
  readonly secureBoot?: HardwareSecureBoot;
  readonly cpu?: HardwareCpu;
  /** The memory that the kernel can use, which is less than what is installed. */
  readonly memoryBytes?: number | undefined;
  readonly memoryModules?: readonly HardwareMemoryModule[] | undefined;
  /** Virtual interfaces, such as bonds and those of pods, are left out. */
  readonly interfaces?: readonly HardwareInterface[];
  readonly disks?: readonly HardwareDisk[];
  /** PCI and USB devices, except for the parts of the chipset that need no driver. */
  readonly devicesWithoutDriver?: readonly HardwareDevice[];
  /** The firmware files that the kernel failed to load since it started. */
  readonly failedFirmware?: readonly HardwareFirmwareFailure[];
  /** One line for each part of the report that could not be read. */
  readonly problems: readonly string[];
}

export interface HardwareProduct {
  readonly vendor?: string | undefined;
  readonly model?: string | undefined;
  readonly version?: string | undefined;
  readonly serial?: string | undefined;
}

export interface HardwareFirmware {
  readonly vendor?: string | undefined;
  readonly version?: string | undefined;
  /** The release date as the firmware writes it, normally MM/DD/YYYY. */
  readonly date?: string | undefined;
  readonly isUefi?: boolean | undefined;
}

export interface HardwareSecureBoot {
  readonly isEnabled: boolean;
  /**
   * Whether the firmware's `db` has Microsoft UEFI CA 2023, which signs new boot loaders. It is `not-needed` for an image
   * with the owner's keys.
   */
  readonly microsoftCa2023?: "present" | "missing" | "not-needed";
}

export interface HardwareCpu {
  readonly model?: string | undefined;
  /** The physical cores of all sockets. */
  readonly cores?: number | undefined;
  readonly threads?: number | undefined;
}

export interface HardwareMemoryModule {
  readonly slot?: string | undefined;
  readonly sizeBytes: number;
  readonly type?: string | undefined;
  readonly vendor?: string | undefined;
  readonly model?: string | undefined;
}

export interface HardwareInterface {
  readonly name: string;
  readonly mac?: string | undefined;
  readonly driver?: string | undefined;
  readonly model?: string | undefined;
  /** The kernel's operational state, such as `up` or `down`. */
  readonly state?: string | undefined;
  readonly speedMbps?: number | undefined;
}

export interface HardwareDisk {
  readonly path: string;
  readonly sizeBytes: number;
  readonly transport?: string | undefined;
  readonly model?: string | undefined;
  readonly serial?: string | undefined;
}

export interface HardwareDevice {
  readonly bus: "pci" | "usb";
  readonly address: string;
  /** The vendor and device IDs, such as `10ec:8127`. */
  readonly id?: string | undefined;
  /** The name or code of a PCI class, or CLASS/SUBCLASS/PROTOCOL for USB. */
  readonly class?: string | undefined;
  readonly model?: string | undefined;
}

export interface HardwareFirmwareFailure {
  /** The driver and the device's address, such as `r8169 0000:02:00.0`. */
  readonly device: string;
  readonly file: string;
}
