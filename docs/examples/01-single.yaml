# This document sets up a single-node cluster, such as one machine in a shop.
# Everything else has a default: Kubernetes keeps its data in a file-based store, pods use 10.244.0.0/16, and automatic
# upgrades are off.
# Provisioning starts immediately. You can claim the machine at any time with the code on its screen. To make the
# machine wait for the claim, set api: {enabled: true}.
role: single
node:
  name: shop-7 # Without a name, the node is named after its machine ID.
install:
  disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
