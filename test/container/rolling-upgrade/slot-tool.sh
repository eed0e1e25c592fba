#!/bin/sh
# Takes the place of the tools that write a slot, under their names. /var/slots has a directory for the ESP and for each
# boot partition. A call that concerns no slot goes to the real tool.
set -eu
slots=/var/slots
tool=${0##*/}

case "$tool $*" in
"lsblk --json -b -O") exec cat $slots/lsblk.json ;;
"mount -t vfat "*) exec /usr/bin/mount --bind $slots/esp "$6" ;;
"mount -t ext4 "*" $slots/"*) exec /usr/bin/mount --bind "$5" "$6" ;;
"blockdev --flushbufs $slots/"* | "veritysetup verify "*" $slots/"*) exit 0 ;;
"rauc install "*)
  other=$(corium bootstate get-current | tr AB BA)
  corium bootstate set-state "$other" bad
  exec rm -f "$slots/boot-$other/slot.env"
  ;;
esac
exec "$(PATH=/usr/sbin:/usr/bin command -v "$tool")" "$@"
