/** Renders the iPXE script that a machine runs first. It ends in the image's own boot.ipxe. */
import { type Architecture, ARCHITECTURES } from "../../lib/core/architecture.ts";
import { PCR7_CONSENT } from "../../luks/lint.ts";
import { BIOS_DISK_FINDER, LOADER_DIRECTORY, OVERLAY_FILE } from "./model.ts";

export interface StartScriptOptions {
  readonly architecture: Architecture;
  readonly baseUrl: string;
  readonly prefersDisk: boolean;
  readonly acknowledgesPcr7: boolean;
  /** True if the script runs in the iPXE of the PXE files, and false if it runs in the firmware's own. */
  readonly isOwnLoader: boolean;
}

/**
 * Boots a disk only if it has a boot environment, which the installer writes last. Otherwise `sanboot` returns and the
 * installer follows; after `exit`, most firmware would stop. Under UEFI only a recent iPXE can boot a local disk, so the
 * firmware's own first loads ours.
 */
const renderDiskBoot = ({ architecture, baseUrl, isOwnLoader }: StartScriptOptions): string[] => [
  "echo Corium: booting from the disk",
  "iseq ${platform} efi && goto uefi ||",
  `sanboot --no-describe ${baseUrl}${BIOS_DISK_FINDER} ||`,
  "goto install",
  ":uefi",
  isOwnLoader
    ? "sanboot --no-describe --drive 0 --extra \\corium\\env ||"
    : `chain ${baseUrl}${LOADER_DIRECTORY}/${ARCHITECTURES[architecture].ipxeUefiLoader} || exit 1`,
  ":install",
  "echo Corium: no disk has a finished installation, starting the installer",
];

export function renderStartScript(options: StartScriptOptions): string {
  const { baseUrl } = options;
  return [
    "#!ipxe",
    ...(options.prefersDisk ? renderDiskBoot(options) : []),
    `set base ${baseUrl}`,
    `set overlay ${baseUrl}${OVERLAY_FILE}`,
    options.acknowledgesPcr7 ? `set extra-args ${PCR7_CONSENT}` : "clear extra-args",
    ":retry",
    `chain --autofree ${baseUrl}boot.ipxe ||`,
    "sleep 5",
    "goto retry",
    "",
  ].join("\n");
}
