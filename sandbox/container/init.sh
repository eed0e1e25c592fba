#!/bin/sh
# This script is the first process of a container node. It does what the kernel and the initramfs do on a machine, and
# then starts systemd. /run/container holds this file, the boot script of the initramfs, the list of persistent files
# and the node's ports and settings.
set -e
PATH=/usr/sbin:/usr/bin
# shellcheck disable=SC1091 # This file sets tunnel_address, installation and simulator_speed.
. /run/container/settings
# shellcheck disable=SC2034 # The boot script reads the root hash, which is made up without dm-verity.
slot=A roothash=$(printf %064d 0)
# shellcheck disable=SC1091 # A test's boot loader writes this file, with the slot that it has chosen.
[ ! -e /run/container/slot ] || . /run/container/slot

# replace_file PATH TEXT shows the node a different value without changing the value on the host.
replace_file() {
  [ -e "$1" ] || return 0
  file=$(mktemp /run/replaced.XXXXXX)
  printf '%s\n' "$2" >"$file"
  chmod 0644 "$file"
  mount --bind "$file" "$1"
}

hide_host_hardware() {
  for directory in /sys/block /sys/class/block /sys/dev/block /sys/class/dmi /sys/class/tpm /sys/class/watchdog /sys/firmware; do
    [ ! -d "$directory" ] || mount -t tmpfs -o ro none "$directory"
  done
  replace_file /proc/mdstat "Personalities : "
  replace_file /proc/cmdline "corium.mode=disk corium.slot=$slot console=console"
}

# The kubelet refuses to start unless it finds or can set these values, and it opens the kernel log.
satisfy_kubelet() {
  replace_file /proc/sys/vm/overcommit_memory 1
  replace_file /proc/sys/vm/panic_on_oom 0
  replace_file /proc/sys/kernel/panic 10
  replace_file /proc/sys/kernel/panic_on_oops 1
  ln -sf null /dev/kmsg
}

# On a cgroup v1 host, systemd-nspawn mounts the controllers read-only, and systemd needs flags to accept them.
use_cgroup_v1() {
  mount -o remount,rw /sys/fs/cgroup
  for hierarchy in /sys/fs/cgroup/*/; do mount -o remount,bind,rw "$hierarchy"; done
  # Corium and the simulator refuse to run on a kernel that lacks this cgroup v2 file.
  (cd /sys/fs/cgroup && echo *) >/sys/fs/cgroup/cgroup.controllers
  mount -o remount,ro /sys/fs/cgroup
  replace_file /proc/cgroups "$(awk '$2 != 0' /proc/cgroups)"
  systemd_arguments="SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 systemd.unified_cgroup_hierarchy=0"
}

# The node configures its ports with the image's own network file, which on a machine matches no veth device.
configure_network() {
  while read -r port mac _; do ip link set "$port" address "$mac"; done </run/container/ports
  network=/run/systemd/network
  mkdir -p $network/80-corium-wired.network.d
  printf '[Match]\nKind=\nName=host?\n' >$network/80-corium-wired.network.d/container.conf
  # This file of systemd's would match first.
  ln -s /dev/null $network/80-container-host0.network
  [ -n "${tunnel_address:-}" ] || return 0
  # Not every host has the dummy or the WireGuard driver.
  ip tuntap add tun0 mode tun
  ip address add "$tunnel_address" dev tun0
  ip link set tun0 up
}

# The boot script expects to run without `set -e`, with busybox's tools, and with disks of its own to flush.
# shellcheck disable=SC1091,SC2034,SC2317 # The boot script reads these variables and calls these functions.
run_boot_script() (
  set +e
  . /run/container/boot-script
  bb='' rootmnt='' kept_list=/run/container/kept mode=disk
  cp() { command cp --remove-destination "$@"; }
  sync() { :; }
  modprobe() { :; }
  corium_refuse() { echo "corium: $*" >&2 && exit 1; }
  install -d -m 0755 /run/corium
  corium_seed_var
  corium_etc
  corium_binds
  corium_boot_facts
)

systemd_arguments=
hide_host_hardware
satisfy_kubelet
[ -e /sys/fs/cgroup/cgroup.controllers ] || use_cgroup_v1
configure_network
run_boot_script

# The node shares the host's clock and has no disks to monitor and no watchdog.
mkdir -p /run/systemd/timesync /run/systemd/system
[ -e /run/container/no-ntp ] || touch /run/systemd/timesync/synchronized
for unit in corium-disk-care.timer corium-softdog.service; do ln -s /dev/null "/run/systemd/system/$unit"; done

if [ -e /run/images.tar ]; then
  mkdir -p /var/lib/k0s/images
  ln -sf /run/images.tar /var/lib/k0s/images/preloaded.tar
fi

mount --make-rshared /
# In a container, systemd takes its own arguments for the kernel's.
# shellcheck disable=SC2086 # The list of arguments is split into words on purpose.
exec /usr/lib/systemd/systemd $systemd_arguments "corium.slot=$slot" "systemd.setenv=K0S_SIM_SPEED=${simulator_speed:-1}"
