/** Renders GRUB's scripts for an installed disk. grub.ts lists the pitfalls of their language. */
import type { Architecture } from "../lib/core/architecture.ts";
import { formatDefaultConsoles, formatTerminalSetup } from "./grub-terminals.ts";
import { BASIC_CONSOLE_ARGS, BASIC_CONSOLE_TITLE, formatArgsBeforeConsoles, PROLOGUE, RESCUE_ARGS } from "./grub.ts";

const READ_INSTALLATION_ID = `if [ -f ($own,gpt2)/corium/id.cfg ]; then
  source ($own,gpt2)/corium/id.cfg
fi`;

/** `id.cfg` is a script, so a verified boot reads the ID from a data file and accepts only hex digits. */
const READ_UNTRUSTED_INSTALLATION_ID = `set id=""
if load_env --skip-sig -f ($own,gpt2)/corium/id.env id; then
  regexp --set=1:installation '^([0-9a-f]+)$' "$id"
fi`;

/**
 * Renders `/EFI/debian/grub.cfg` for the ESP of an installed disk. It is identical for every installation, and reads
 * `/corium/env` (bootenv.ts) and `/corium/id.cfg` (`set installation=ID`) from the same partition.
 *
 * With `isVerified`, the script is built into a signed GRUB. Anyone can write the files that it loads with `--skip-sig`,
 * so their contents must never reach the kernel command line unchecked.
 */
export function renderInstalledGrubConfig(architecture: Architecture, { isVerified } = { isVerified: false }): string {
  return `# Corium: boot loader configuration of an installed disk. The installer writes the same file to every disk.
${PROLOGUE}# The menu is hidden until Escape is pressed. Otherwise noise on a serial line could open the editor, which
# waits forever for a password.
set timeout_style=hidden
set timeout=2
set default=0

# Find the disk that this file was loaded from.
set own=""
regexp --set=1:own '^(hd[0-9]+)' "$root"
set installation=""
${isVerified ? READ_UNTRUSTED_INSTALLATION_ID : READ_INSTALLATION_ID}

# Use the newest boot environment of this installation only. On a tie, prefer the one without a trial boot.
set best=0
set disk=""
set chosen="A"
set trial=""
set state_A="good"
set state_B="good"
for file in (hd*,gpt2)/corium/env; do
  set candidate=""
  if regexp --set=1:candidate '^\\((hd[0-9]+),gpt2\\)' "$file"; then
    set id="" ; set gen=0 ; set good="" ; set try="" ; set tried="" ; set stA="" ; set stB=""
    if load_env --skip-sig -f "$file" id gen good try tried stA stB; then
      if [ "$id" = "$installation" ]; then
        set better=""
        if [ "$gen" -gt "$best" ]; then set better=1; fi
        if [ "$gen" -eq "$best" -a -n "$trial" -a "$try" = "-" ]; then set better=1; fi
        if [ -n "$better" ]; then
          set best="$gen" ; set disk="$candidate" ; set chosen="$good"
          set state_A="$stA" ; set state_B="$stB" ; set trial=""
          if [ "$try" = "A" -o "$try" = "B" ]; then set trial="$try"; fi
        fi
      fi
    fi
  fi
done
set no_env=""
if [ -z "$disk" ]; then set no_env=1 ; set disk="$own"; fi

# Find the other disk of a mirror, in case Linux does not see the chosen one. A node raises the generation on the disk
# that stays in sync, so a disk with a lower one has older data.
set twin=""
for file in (hd*,gpt2)/corium/env; do
  set candidate="" ; set id="" ; set gen=0
  if regexp --set=1:candidate '^\\((hd[0-9]+),gpt2\\)' "$file"; then
    if load_env --skip-sig -f "$file" id gen; then
      if [ "$id" = "$installation" -a "$gen" = "$best" -a "$candidate" != "$disk" ]; then set twin="$candidate"; fi
    fi
  fi
done

# The arguments of the slot that is about to boot decide whether the serial port is a console.
set slot="$chosen" ; set args=""
if [ -n "$trial" ]; then set slot="$trial"; fi
if [ "$slot" = "B" ]; then load_env -f ($disk,gpt4)/slot.env args; else load_env -f ($disk,gpt3)/slot.env args; fi
${formatTerminalSetup(architecture)}if [ -n "$no_env" ]; then echo "corium: no usable boot environment, booting slot A of the boot disk"; fi

# Clear the trial boot flag on every disk before the trial starts. If a write fails, skip the trial.
if [ -n "$trial" ]; then
  set try="-" ; set tried="$trial"
  for file in (hd*,gpt2)/corium/env; do
    set id=""
    if load_env --skip-sig -f "$file" id; then
      if [ "$id" = "$installation" ]; then
        if save_env -f "$file" try tried; then true; else
          echo "corium: cannot write the boot environment, skipping the trial boot of slot $trial"
          set slot="$chosen"
        fi
      fi
    fi
  done
fi

set rescue=""
set basic=""

# load_slot LETTER: loads the kernel, initramfs and arguments of a slot. Fails if any of them cannot be read.
function load_slot {
  if [ "$1" = "B" ]; then set boot_number=4 ; set root_number=6; else set boot_number=3 ; set root_number=5; fi
  set roothash="" ; set hashoffset="" ; set args=""
  load_env -f ($disk,gpt$boot_number)/slot.env roothash hashoffset args
  if [ -z "$roothash" ]; then
    echo "corium: failed to read slot $1"
    false
  else
    probe --set=part_esp --part-uuid ($disk,gpt2)
    probe --set=part_boot --part-uuid ($disk,gpt$boot_number)
    probe --set=part_root --part-uuid ($disk,gpt$root_number)
    probe --set=part_state --part-uuid ($disk,gpt7)
    probe --set=part_data --part-uuid ($disk,gpt8)
    # A release that does not find the disk must fail its trial boot.
    set mirror=""
    if [ -n "$twin" -a "$1" != "$trial" ]; then
      if probe --set=part_twin --part-uuid ($twin,gpt$root_number); then set mirror="corium.part.twin=$part_twin"; fi
    fi
    ${formatDefaultConsoles(architecture)}
    if regexp 'console=' "$args"; then set consoles=""; fi
    # An upgrade copies the slot's arguments from the command line, so they stay as they are. They usually name the serial
    # port as a console, which has no effect once its driver has no ports.
    if [ -n "$basic" ]; then set consoles="console=tty0 ${BASIC_CONSOLE_ARGS} 8250.nr_uarts=0"; fi
    if linux ($disk,gpt$boot_number)/vmlinuz ${formatArgsBeforeConsoles(isVerified)} $consoles corium.mode=disk corium.slot=$1 corium.installation=$installation corium.roothash=$roothash corium.hashoffset=$hashoffset corium.part.esp=$part_esp corium.part.boot=$part_boot corium.part.root=$part_root corium.part.state=$part_state $mirror corium.part.data=$part_data $args $rescue; then
      initrd ($disk,gpt$boot_number)/initrd
    else
      false
    fi
  fi
}

# start LETTER OTHER: boots a slot, or the other slot if it cannot be loaded. If a kernel loads but does
# not start, the firmware cannot load a second one, as seen with OVMF, so that fallback needs a reboot.
function start {
  if load_slot $1; then
    boot
    echo "corium: slot $1 failed to boot"
    if [ "$1" = "$chosen" -a "$state_other" = "good" ]; then
      set good="$2"
      save_env -f ($disk,gpt2)/corium/env good
    fi
    sleep 5
    reboot
  fi
  if load_slot $2; then boot; fi
  echo "corium: both slots failed to boot, rebooting in 30 seconds"
  sleep 30
  reboot
}

if [ "$slot" = "B" ]; then
  set other="A" ; set state_other="$state_A"
else
  set slot="A" ; set other="B" ; set state_other="$state_B"
fi

menuentry "Corium (slot $slot)" --unrestricted {
  start $slot $other
}
if [ "$state_other" = "good" ]; then
  menuentry "Corium (slot $other, this once)" --unrestricted {
    start $other $slot
  }
fi
menuentry "Corium rescue menu (slot $slot)" --unrestricted {
  set rescue="${RESCUE_ARGS}"
  start $slot $other
}
menuentry "Corium (slot $slot) ${BASIC_CONSOLE_TITLE}" --unrestricted {
  set basic=1
  start $slot $other
}
`;
}

/**
 * The GRUB prefix built into the BIOS core image of an installed disk. It names no disk, so `$root` is on the disk that
 * the BIOS booted.
 */
export const installedGrubPrefix = "(,gpt2)/EFI/debian";

/** The first script of a signed GRUB on an installed disk. `$fw_path` names the partition that it was loaded from. */
export const VERIFIED_EARLY_GRUB_CONFIG = `regexp --set=1:root '^\\(([^)]*)\\)' "$fw_path"
configfile (memdisk)/installed.cfg
`;
