/** Renders the iPXE script that a machine runs first. It ends in the image's own boot.ipxe. */
import { LOADER_DIRECTORY, OVERLAY_FILE, UEFI_LOADER } from "./model.ts";

export interface StartScriptOptions {
  readonly baseUrl: string;
  readonly prefersDisk: boolean;
  /** True if the script runs in the iPXE of the PXE files, and false if it runs in the firmware's own. */
  readonly isOwnLoader: boolean;
}

/** A BIOS numbers the disks from 0x80, in its boot order. */
const BIOS_DRIVES = ["0x80", "0x81", "0x82", "0x83"];

/**
 * `sanboot` returns if a disk is not bootable, so the installer can follow. After `exit`, most firmware would stop
 * instead. Under UEFI only a recent iPXE can boot a local disk, so the firmware's own first loads ours.
 */
const renderDiskBoot = ({ baseUrl, isOwnLoader }: StartScriptOptions): string[] => [
  "echo Corium: booting from the disk",
  "iseq ${platform} efi && goto uefi ||",
  ...BIOS_DRIVES.map((drive) => `sanboot --no-describe --drive ${drive} ||`),
  "goto install",
  ":uefi",
  isOwnLoader
    ? "sanboot --no-describe --drive 0 --extra \\corium ||"
    : `chain ${baseUrl}${LOADER_DIRECTORY}/${UEFI_LOADER} || exit 1`,
  ":install",
  "echo Corium: no disk is bootable, starting the installer",
];

export function renderStartScript(options: StartScriptOptions): string {
  const { baseUrl } = options;
  return [
    "#!ipxe",
    ...(options.prefersDisk ? renderDiskBoot(options) : []),
    `set base ${baseUrl}`,
    `set overlay ${baseUrl}${OVERLAY_FILE}`,
    ":retry",
    `chain --autofree ${baseUrl}boot.ipxe ||`,
    "sleep 5",
    "goto retry",
    "",
  ].join("\n");
}
