/** Describes the machine that QEMU emulates for each architecture. */
import type { Architecture } from "../../lib/core/architecture.ts";

export interface QemuBoard {
  readonly machineType: string;
  readonly emulatedCpu: string;
  readonly tpmDevice: string;
  /** The arguments that let a watchdog reset the machine. */
  readonly watchdog: readonly string[];
  readonly secureBoot: readonly string[];
  /** Returns the path of a UEFI firmware file, without its extension. */
  readonly firmwarePrefixOf: (part: "CODE" | "VARS") => string;
  /** Returns the arguments that make a character device the guest's ttyS1. */
  readonly attachSecondSerialPort: (chardev: string, hasConsole: boolean) => readonly string[];
  readonly attachCdDrive: (index: number, properties: string) => readonly string[];
}

export const QEMU_BOARDS: Readonly<Record<Architecture, QemuBoard>> = {
  amd64: {
    machineType: "q35",
    // Nehalem has SSE 4.2, which Bun needs, and is the fastest CPU model under TCG. Model 28 is an Atom without
    // speculative execution (NO_SPECULATION in the kernel's arch/x86/kernel/cpu/common.c), so the kernel skips
    // page-table isolation and retpolines. Under emulation they cost a fifth of each boot and protect nothing.
    emulatedCpu: "Nehalem,model=28",
    tpmDevice: "tpm-tis",
    watchdog: ["-global", "ICH9-LPC.noreboot=off"],
    // OVMF keeps the Secure Boot variables in System Management Mode.
    secureBoot: ["-machine", "smm=on", "-global", "driver=cfi.pflash01,property=secure,value=on"],
    firmwarePrefixOf: (part) => `/usr/share/OVMF/OVMF_${part}_4M`,
    // `-serial` takes the first free port, which is ttyS0 on a VM without a console.
    attachSecondSerialPort: (chardev, hasConsole) =>
      hasConsole ? ["-serial", `chardev:${chardev}`] : ["-device", `isa-serial,index=1,chardev=${chardev}`],
    attachCdDrive: (index, properties) => ["-device", `ide-cd,bus=ide.${index},${properties}`],
  },
  arm64: {
    machineType: "virt,gic-version=max",
    // The kernel knows that this CPU needs no page-table isolation, and it has no pointer authentication. Both are
    // slow to emulate.
    emulatedCpu: "cortex-a53",
    tpmDevice: "tpm-tis-device",
    watchdog: ["-device", "i6300esb"],
    secureBoot: [],
    firmwarePrefixOf: (part) => `/usr/share/AAVMF/AAVMF_${part}`,
    // The board's only port is ttyAMA0. This card adds ttyS0, which stays unused, and ttyS1.
    attachSecondSerialPort: (chardev) => ["-device", `pci-serial-2x,chardev2=${chardev}`],
    attachCdDrive: (index, properties) =>
      [`virtio-scsi-pci,id=cd${index}`, `scsi-cd,bus=cd${index}.0,${properties}`].flatMap((each) => ["-device", each]),
  },
};
