#!/bin/sh
# This CNI plugin serves the tests of `network.cni: custom`. It connects each pod only to its own node. The addresses
# are outside the pod CIDR, so kube-proxy masquerades traffic from pods to Services. When the plugin is installed as
# `loopback`, it only brings up the pod's lo interface.
set -e
cat >/dev/null
case $CNI_COMMAND in
ADD) ;;
VERSION) exec echo '{"cniVersion":"1.0.0","supportedVersions":["0.3.1","1.0.0"]}' ;;
*) exit 0 ;;
esac

in_pod() { nsenter --net="$CNI_NETNS" ip "$@"; }
in_pod link set lo up
[ "${0##*/}" != loopback ] || exec echo '{"cniVersion":"0.3.1"}'

# Creating the link reserves its number. The kernel deletes it together with the pod's namespace.
number=2
until ip link add "pod$number" type veth peer name "$CNI_IFNAME" netns "$CNI_NETNS" 2>/dev/null; do
  number=$((number + 1))
  [ "$number" -lt 255 ]
done
address=10.245.$number.2/24
ip address add "10.245.$number.1/24" dev "pod$number"
ip link set "pod$number" up
in_pod address add "$address" dev "$CNI_IFNAME"
in_pod link set "$CNI_IFNAME" up
in_pod route add default via "10.245.$number.1"
printf '{"cniVersion":"1.0.0","interfaces":[{"name":"%s","sandbox":"%s"}],"ips":[{"address":"%s","interface":0}]}\n' \
  "$CNI_IFNAME" "$CNI_NETNS" "$address"
