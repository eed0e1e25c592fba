/** Defines the types, ports and file names of network boot. */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Architecture, ARCHITECTURE_NAMES, ARCHITECTURES } from "../../lib/core/architecture.ts";
import type { Result } from "../../lib/core/result.ts";

/**
 * The HTTP port is fixed, because a machine retries an interrupted download at the same URL until cctl runs again. It
 * also keeps two cctl processes from serving the same interface.
 */
export const NETBOOT_HTTP_PORT = 7480;

/** The subdirectory of the PXE files that holds the iPXE loaders. Only this directory is served over TFTP. */
export const LOADER_DIRECTORY = "ipxe";
export const BIOS_LOADER = "undionly.kpxe";

/** The PXE files of every architecture have all loaders, because a TFTP server has only one root directory. */
export const IPXE_LOADERS: readonly string[] = [
  BIOS_LOADER,
  ...ARCHITECTURE_NAMES.map((architecture) => ARCHITECTURES[architecture].ipxeUefiLoader),
];

/** The file among the PXE files that holds the name of their architecture. */
export const ARCHITECTURE_FILE = "architecture";

/** A small disk image among the PXE files. It boots a finished installation on a BIOS machine, or returns to iPXE. */
export const BIOS_DISK_FINDER = "find-disk.img";

/** The names of the two files that cctl generates for each machine. */
export const START_SCRIPT = "start.ipxe";
export const OVERLAY_FILE = "overlay.img";

export interface NetbootMachine {
  readonly name: string;
  /** The MAC address, in lower case with colons. */
  readonly mac: string;
}

export interface NetbootOptions {
  /** The directory with the PXE files, or the parent of one such directory for each architecture. */
  readonly image: string;
  readonly interfaceName: string;
  readonly machines: readonly NetbootMachine[];
  /** True if the owner accepts TPM encryption without Secure Boot. The machines then get that as a kernel argument. */
  readonly acknowledgesPcr7?: boolean;
  /** Returns the extra initrd for a machine. It is called for each download. */
  overlayFor(mac: string): Promise<Result<Uint8Array, AppError>>;
  /** Returns true if the machine should try its disks before the installer. It is called at each boot. */
  prefersDisk(mac: string): boolean;
  /** Receives a line for the operator, without a newline. */
  report(line: string): void;
}

export interface NetbootServer {
  /** Lists the IP addresses that the machine's installer may have. It is empty until Linux requests the root image. */
  addressesOf(mac: string): readonly string[];
  /** Describes how far the machine has come, for a progress display. */
  stageOf(mac: string): string;
  /** Lists the other machines that tried to boot from the network. None of them was answered. */
  unknownMacs(): readonly string[];
  /** Returns the reason if the server has stopped working. */
  failure(): AppError | undefined;
  close(): Promise<void>;
}

export interface NetbootInterface {
  readonly name: string;
  readonly address: string;
  readonly netmask: string;
}

export const NETBOOT_STAGES = {
  waiting: "waiting for it to boot from the network",
  // A machine that was installed once may have a blank disk now.
  waitingForDisk: "waiting for it to boot, from its disk or from the network",
  offered: "loading iPXE",
  disk: "looking for an installed system on its disks",
  kernel: "loading the kernel",
  root: "downloading the root image",
  starting: "starting the installer",
} as const;

/** Returns the URL of the directory with an architecture's files. */
export const formatNetbootUrl = ({ address }: NetbootInterface, architecture: Architecture): string =>
  `http://${address}:${NETBOOT_HTTP_PORT}/${architecture}/`;
