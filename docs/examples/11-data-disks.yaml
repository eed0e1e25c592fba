# This document selects several data disks by their properties, such as WWN, model and size.
# The kernel assigns names like /dev/sdb in the order of discovery, so they can change when you add a disk.
role: single
disks:
  - name: scratch
    device: { wwn: "0x5000c500a0b1c2d3" } # Without quotes, this value would be a number.
    filesystem: xfs
    mountPoint: /srv/scratch
  - name: archive
    # The model is a glob. If two disks match, the node refuses the entry and lists both.
    device: { model: "EXAMPLE HDD 18*", type: hdd }
    mountPoint: /srv/archive # The default filesystem is ext4.
  - name: cache
    device: { bus: nvme, minSize: 900GB, maxSize: 1.1TB } # Sizes need a unit. Exact sizes vary by vendor.
    mountPoint: /srv/cache
    wipe: true # This disk has old data. The setting allows overwriting only this disk, and only at first boot.
  - name: raw
    device: { serial: EXAMPLE0009 }
    filesystem: none # The disk is left to a storage system in the cluster, so nothing is mounted.
