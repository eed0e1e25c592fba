#!/bin/sh
# delegate-cgroup.sh DIRECTORY passes all controllers of a cgroup v2 directory on to its children.
#
# Only the host's root cgroup can do that while it holds processes. A systemd scope cannot, and neither can the top
# cgroup of a Docker container, so their processes move into a child first.
set -eu
cgroup=$1
controllers=$(sed 's/[^ ][^ ]*/+&/g' "$cgroup/cgroup.controllers")

move_processes() {
  mkdir -p "$cgroup/launcher" 2>/dev/null || return 0
  pids=$(cat "$cgroup/cgroup.procs")
  # The kernel takes one PID for each write, and refuses that of a process that has exited.
  for pid in $pids; do echo "$pid" 2>/dev/null >>"$cgroup/launcher/cgroup.procs" || true; done
}

# A process can fork before it is moved, which leaves its child behind.
for _ in $(seq 20); do
  # Every cgroup but the host's root has this file.
  [ ! -e "$cgroup/cgroup.type" ] || move_processes
  if echo "$controllers" 2>/dev/null >"$cgroup/cgroup.subtree_control"; then exit 0; fi
  sleep 0.1
done
echo "failed to enable the cgroup controllers in $cgroup; in Docker, start the container with --privileged" >&2
exit 1
