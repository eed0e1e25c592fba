/** Renders GRUB's scripts for boot media and network boot. grub.ts lists the pitfalls of their language. */
import type { Architecture } from "../lib/core/architecture.ts";
import { formatDefaultConsoles, formatTerminalSetup } from "./grub-terminals.ts";
import { BASIC_CONSOLE_ARGS, BASIC_CONSOLE_TITLE, formatArgsBeforeConsoles, PROLOGUE, RESCUE_ARGS } from "./grub.ts";

export interface BootMediaImage {
  readonly architecture: Architecture;
  readonly version: string;
  readonly rootHash: string;
  readonly hashOffsetBytes: number;
}

/** Sets `installed` to the ESP of a finished installation, if there is one. */
const FIND_INSTALLED_DISK = `# If Corium is already installed on a disk, boot that disk. A power loss at the end of an installation
# can leave an empty boot environment. In that case the live system resumes the installation.
set installed=""
for file in (hd*,gpt2)/corium/env; do
  if [ -f "$file" -a -z "$installed" ]; then
    set id=""
    if load_env --skip-sig -f "$file" id; then
      if [ -n "$id" ]; then
        if regexp --set=1:installed '^\\((hd[0-9]+,gpt2)\\)' "$file"; then set default=installed; fi
      fi
    fi
  fi
done
`;

const READ_MEDIA_ARGS = `# You can add two files to the boot media: the document as /corium/config.yaml, and /corium/args with a line such as
#   args="hostname=n1 console=ttyS1,115200"
set args=""
if [ -f ($medium)/corium/args ]; then
  source ($medium)/corium/args
fi`;

const LOAD_MEDIA_INITRDS = `if [ -f ($medium)/corium/media.img ]; then
    initrd /corium/initrd ($medium)/corium/media.img
  elif [ -f ($medium)/corium/baked.img ]; then
    initrd /corium/initrd ($medium)/corium/baked.img
  else
    initrd /corium/initrd
  fi`;

const LOAD_SIGNED_MEDIA_INITRDS = `if [ -f /corium/baked.img ]; then initrd /corium/initrd /corium/baked.img; else initrd /corium/initrd; fi`;

/**
 * Renders `/boot/grub/grub.cfg` for the ISO or, with `verified`, the script that is built into its signed GRUB. That
 * script has the owner's kernel arguments, and reads none from the media.
 */
export function renderMediaGrubConfig(image: BootMediaImage, verified?: { readonly args: string }): string {
  const { findMedia, readArgs, loadInitrds, installedConfig } =
    verified === undefined
      ? {
          findMedia: "",
          readArgs: READ_MEDIA_ARGS,
          loadInitrds: LOAD_MEDIA_INITRDS,
          installedConfig: "($installed)/EFI/debian/grub.cfg",
        }
      : {
          findMedia: formatVerifiedMediaSearch(image.rootHash),
          readArgs: `set args="${verified.args}"`,
          loadInitrds: LOAD_SIGNED_MEDIA_INITRDS,
          installedConfig: "(memdisk)/installed.cfg",
        };
  return `# Corium ${image.version}: boot loader configuration of the boot media.
${PROLOGUE}set timeout=3
set default=live
${findMedia}set medium="$root"

${readArgs}
if [ -f ($medium)/corium/config.yaml ]; then
  if regexp 'corium\\.config=' "$args"; then true; else
    set args="$args corium.config=medium:/corium/config.yaml"
  fi
fi
${formatDefaultConsoles(image.architecture)}
if regexp '(^| )console=' "$args"; then set consoles=""; fi
${formatTerminalSetup(image.architecture)}# The firmware may pass the port's bytes on as keys. Any key stops a visible menu, but a hidden one ignores text.
if [ -n "$leave_port" ]; then
  set timeout_style=hidden
  echo "Press Escape for the boot menu."
fi

${FIND_INSTALLED_DISK}# A disk that needs renewal may look intact to GRUB, so the live system decides whether the renewal is done.
if regexp 'corium\\.renew' "$args"; then set default=live; fi

# Ventoy reads this file to find the initramfs that it must add its hook to, and ignores paths that contain a variable.
function start_live {
  set root="$medium"
  linux ($medium)/corium/vmlinuz ${formatArgsBeforeConsoles(verified !== undefined)} $consoles corium.mode=live corium.roothash=${image.rootHash} corium.hashoffset=${image.hashOffsetBytes} $args $rescue
  ${loadInitrds}
  boot
}

set rescue=""
menuentry "Corium ${image.version} live system: install, look" --id live --unrestricted {
  start_live
}
if [ -n "$installed" ]; then
  menuentry "Corium on disk ($installed)" --id installed --unrestricted {
    set root="$installed"
    configfile ${installedConfig}
  }
fi
menuentry "Corium ${image.version} rescue menu: renew or repair what is installed" --id rescue --unrestricted {
  set rescue="${RESCUE_ARGS}"
  start_live
}
menuentry "Corium ${image.version} ${BASIC_CONSOLE_TITLE}" --id basic --unrestricted {
  set consoles="console=tty0"
  set args="${BASIC_CONSOLE_ARGS} $args"
  start_live
}
`;
}

const mediaIdPath = (rootHash: string): string => `/corium/id/${rootHash.slice(0, 32)}`;

/** `search` opens the file that it looks for, and would need a signature for it. */
const formatVerifiedMediaSearch = (rootHash: string): string => `for device in (*); do
  if [ -f $device${mediaIdPath(rootHash)} ]; then regexp --set=1:root '^\\((.*)\\)$' "$device"; fi
done
`;

/** Renders the first commands that GRUB runs on boot media. They locate the media and load its main configuration. */
export function renderMediaEarlyGrubConfig(rootHash: string): string {
  return `search --no-floppy --set=root --file ${mediaIdPath(rootHash)}
set prefix=($root)/boot/grub
configfile ($root)/boot/grub/grub.cfg
`;
}

/**
 * Renders the configuration of the GRUB that iPXE starts on a BIOS machine. iPXE cannot tell whether an installation is
 * finished, and would hang in the boot sector of one that is not. `exit` returns to iPXE.
 */
export function renderDiskFinderGrubConfig(): string {
  return `${FIND_INSTALLED_DISK}if [ -n "$installed" ]; then
  set root="$installed"
  configfile ($installed)/EFI/debian/grub.cfg
fi
exit
`;
}
