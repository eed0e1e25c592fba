#!/bin/sh
# run-node.sh NODE_DIRECTORY [NSPAWN_OPTION…] runs one container node until it powers off, and restarts it when it
# reboots. The script runs in the network namespace of the bridge. Killing the process in NODE_DIRECTORY/boot.pid
# simulates a power loss.
set -eu
node=$1
shift

is_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# On a systemd host the node's cgroup has to be delegated, or systemd takes its controllers away again.
if is_cgroup_v2 && [ -d /run/systemd/system ] && [ -z "${CORIUM_IN_SCOPE:-}" ]; then
  CORIUM_IN_SCOPE=1 exec systemd-run --quiet --scope --collect --property Delegate=yes "$0" "$node" "$@"
fi

# parent_cgroups prints the directories under which the node gets a cgroup, one for each hierarchy.
parent_cgroups() {
  if [ -n "${CORIUM_IN_SCOPE:-}" ]; then
    echo "/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)"
  elif is_cgroup_v2; then
    echo /sys/fs/cgroup
  else
    while IFS=: read -r _ controllers path; do
      controllers=${controllers#name=}
      hierarchy=/sys/fs/cgroup/${controllers:-unified}
      [ ! -d "$hierarchy" ] || echo "$hierarchy$path"
    done </proc/self/cgroup
  fi
}
parents=$(parent_cgroups)

# remove_cgroups removes this node's cgroups and those left behind by a launcher that was killed.
remove_cgroups() {
  for parent in $parents; do
    for cgroup in "$parent"/corium-node-*; do
      owner=${cgroup##*-}
      if [ "$owner" = $$ ] || [ ! -d "/proc/$owner" ]; then
        find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null || true
      fi
    done
  done
}

create_cgroups() {
  cgroups=
  for parent in $parents; do
    cgroup=$parent/corium-node-$$
    mkdir -p "$cgroup"
    cgroups="$cgroups $cgroup"
    # With the default weight, a whole node would get no more CPU time than one busy process of the host.
    [ ! -e "$cgroup/cpu.shares" ] || echo 4096 >"$cgroup/cpu.shares"
    # A new cgroup v1 cpuset has no CPUs, so it accepts no processes.
    if [ -e "$cgroup/cpuset.memory_migrate" ]; then
      cat "$parent/cpuset.cpus" >"$cgroup/cpuset.cpus"
      cat "$parent/cpuset.mems" >"$cgroup/cpuset.mems"
      echo 1 >"$cgroup/cgroup.clone_children"
    fi
  done
}

if is_cgroup_v2; then "$(dirname "$0")/delegate-cgroup.sh" "$parents"; fi

# Open sockets keep a network namespace alive after its processes exit, and the kernel keeps answering ARP in it.
unplug() {
  while read -r _ _ peer _; do ip link delete "$peer" 2>/dev/null || true; done <"$node/boot/ports"
}

# plug PID connects each port to its bridge, as soon as the systemd-nspawn below this process has created it.
plug() {
  while read -r _ _ peer bridge state; do
    until ip link set "$peer" master "$bridge" "$state" 2>/dev/null; do
      kill -0 "$1" 2>/dev/null || return 0
      sleep 0.05
    done
  done <"$node/boot/ports"
}

# systemd-nspawn exits with this status when the container reboots.
reboot_status=133
status=$reboot_status
while [ "$status" = "$reboot_status" ]; do
  remove_cgroups
  create_cgroups
  unplug
  [ ! -e "$node/boot-loader" ] || "$node/boot-loader"
  # The time namespace starts the node's uptime at zero. The PID namespace makes every process of the node exit with
  # this one process. The private /run keeps the state of systemd-nspawn off the host. The mounts of the images end with the
  # namespace, so a killed test leaves no loop device behind.
  uptime=$(cut -d. -f1 /proc/uptime)
  # shellcheck disable=SC2016 # The inner shell expands these variables.
  CGROUPS=$cgroups NODE=$node setpriv --pdeathsig KILL \
    unshare --mount --pid --mount-proc --kill-child --time --boottime "-$uptime" \
    sh -ec 'for cgroup in $CGROUPS; do echo 0 >"$cgroup/cgroup.procs"; done
      mount -t tmpfs -o mode=0755 run /run
      for name in var state; do [ ! -e "$NODE/$name.img" ] || mount -o loop,noatime "$NODE/$name.img" "$NODE/$name"; done
      SYSTEMD_NSPAWN_LOCK=0 exec systemd-nspawn "$@"' sh "$@" </dev/null &
  echo $! >"$node/boot.pid"
  plug $!
  status=0
  wait $! || status=$?
  unplug
  rm -f "$node/boot.pid"
  # The cgroups are empty once the kernel has killed every process of the namespace.
  for cgroup in $cgroups; do
    while find "$cgroup" -name cgroup.procs -exec cat {} + 2>/dev/null | grep -q .; do sleep 0.1; done
  done
done
remove_cgroups
