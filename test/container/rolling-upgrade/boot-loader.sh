#!/bin/sh
# Takes GRUB's place for a container node. It picks a slot by the real boot environment, and makes the release that the
# slot names the node's root. run-node.sh calls it as NODE_DIRECTORY/boot-loader before each boot.
set -eu
node=$(dirname "$0")
env=$node/var/slots/esp/corium/env

slot=$(sed -n 's/^try=//p' "$env")
if [ "$slot" = - ]; then
  slot=$(sed -n 's/^good=//p' "$env")
else
  sed -i "s/^try=.*/try=-/; s/^tried=.*/tried=$slot/" "$env"
fi
roothash=$(sed -n 's/^roothash=//p' "$node/var/slots/boot-$slot/slot.env")
ln -sfn "$node/releases/$roothash" "$node/root"
printf 'slot=%s roothash=%s\n' "$slot" "$roothash" >"$node/boot/slot"
echo 'part_esp=esp part_boot=boot part_root=root part_state=state part_data=data' >>"$node/boot/slot"
