#!/bin/sh
# This script replaces k0s in front of a real API server and its etcd. It accepts the same commands as k0s and runs them
# with kubectl and etcdctl.
set -eu
command=$1
shift
case $command in
  kubectl) exec kubectl "$@" ;;
  etcd) ;;
  *)
    printf 'Error: unknown command "%s" for "k0s"\n' "$command" >&2
    exit 1
    ;;
esac

# Each line of output starts with the member's ID, status, name and peer URL.
members() { etcdctl member list --write-out simple; }

case "$1 ${2:-} ${3:-}" in
  "member-list  ")
    members | awk -F', ' '{ all = all (NR > 1 ? "," : "") "\"" $3 "\":\"" $4 "\"" } END { print "{\"members\":{" all "}}" }'
    ;;
  "leave --peer-address "?*)
    id=$(members | awk -F', ' -v host="$3" 'index($4, "//" host ":") { print $1 }')
    if [ -z "$id" ]; then
      printf 'Error: peer not found: https://%s:2380\n' "$3" >&2
      exit 1
    fi
    etcdctl member remove "$id" >/dev/null
    ;;
  *)
    printf 'Error: unknown command "%s" for "k0s etcd"\n' "$1" >&2
    exit 1
    ;;
esac
