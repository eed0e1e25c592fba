# This document puts the Kubernetes data on a mirror with a spare, so the node survives a disk failure unattended.
role: single
raid:
  - name: k0s
    level: 1
    devices: # The order does not matter. Use disks of equal size, because the extra space of a larger one is unused.
      - /dev/disk/by-id/ata-EXAMPLE_0001
      - /dev/disk/by-id/ata-EXAMPLE_0002
    spares:
      - /dev/disk/by-id/ata-EXAMPLE_0003 # The spare takes over automatically, and events and status report it.
    mountPoint: /var/lib/k0s # k0s waits for this mount instead of starting on an empty directory.
backup: # A mirror is not a backup, because a deletion affects both disks.
  keep: 14
