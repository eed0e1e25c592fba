/** Lists the CPU architectures that Corium runs on, and what differs between them. */

/** The names that Debian, Go and OCI images use. */
export const ARCHITECTURE_NAMES = ["amd64", "arm64"] as const;
export type Architecture = (typeof ARCHITECTURE_NAMES)[number];

export interface ArchitectureTraits {
  /** The name that `uname -m`, QEMU and Debian's library directories use. */
  readonly machine: string;
  /** The name that `process.arch` and Bun's targets use. */
  readonly runtime: "x64" | "arm64";
  /** The suffix in the names of UEFI programs, as in `BOOTX64.EFI`. */
  readonly efiSuffix: string;
  readonly grubEfiPlatform: string;
  /** Whether machines may boot through a BIOS instead of UEFI. */
  readonly hasBios: boolean;
  /** The first serial port of a typical machine. */
  readonly serialPort: string;
  /** The value of `e_machine` in the header of an ELF program. */
  readonly elfMachine: number;
  /** QEMU's name for the oldest kind of CPU that Corium supports. */
  readonly baselineCpu: string;
  readonly dynamicLoader: string;
  /** The Debian packages with CPU microcode. */
  readonly microcodePackages: readonly string[];
  /** The Debian packages with GRUB. */
  readonly grubPackages: readonly string[];
  /** The firmware types of DHCP option 93, as dnsmasq spells them, that run this architecture's UEFI programs. */
  readonly pxeUefiTypes: readonly string[];
  /** The UEFI loader in Debian's ipxe package. */
  readonly ipxeUefiLoader: string;
}

export const ARCHITECTURES: Readonly<Record<Architecture, ArchitectureTraits>> = {
  amd64: {
    machine: "x86_64",
    runtime: "x64",
    efiSuffix: "x64",
    grubEfiPlatform: "x86_64-efi",
    hasBios: true,
    serialPort: "ttyS0",
    elfMachine: 62,
    baselineCpu: "Nehalem",
    dynamicLoader: "/lib64/ld-linux-x86-64.so.2",
    microcodePackages: ["intel-microcode", "amd64-microcode"],
    grubPackages: ["grub-pc-bin", "grub-efi-amd64-signed"],
    // Most x86-64 UEFI firmware sends BC_EFI.
    pxeUefiTypes: ["BC_EFI", "X86-64_EFI"],
    ipxeUefiLoader: "snponly.efi",
  },
  arm64: {
    machine: "aarch64",
    runtime: "arm64",
    efiSuffix: "aa64",
    grubEfiPlatform: "arm64-efi",
    hasBios: false,
    serialPort: "ttyAMA0",
    elfMachine: 183,
    baselineCpu: "cortex-a53",
    dynamicLoader: "/lib/ld-linux-aarch64.so.1",
    microcodePackages: [],
    grubPackages: ["grub-efi-arm64-signed"],
    pxeUefiTypes: ["ARM64_EFI"],
    ipxeUefiLoader: "ipxe-arm64.efi",
  },
};

/** The architecture of the machine that this program runs on. */
export const HOST_ARCHITECTURE: Architecture = process.arch === "arm64" ? "arm64" : "amd64";

/** Accepts any of an architecture's usual names, such as `arm64` or `aarch64`, in any letter case. */
export function parseArchitecture(text: string): Architecture | undefined {
  const wanted = text.trim().toLowerCase();
  return ARCHITECTURE_NAMES.find((name) =>
    [name, ARCHITECTURES[name].machine, ARCHITECTURES[name].runtime].includes(wanted),
  );
}
