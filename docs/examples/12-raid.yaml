# Kubernetes' data on a mirror with a spare: one disk may die at night.
role: single
raid:
  - name: k0s
    level: 1
    devices: # their order means nothing; all must be as large, or the rest of the larger one is lost
      - /dev/disk/by-id/ata-EXAMPLE_0001
      - /dev/disk/by-id/ata-EXAMPLE_0002
    spares:
      - /dev/disk/by-id/ata-EXAMPLE_0003 # takes over by itself; events and status say so
    mountPoint: /var/lib/k0s # k0s waits for it, and does not start on an empty folder instead
# Not yet: this release makes no backups.
backup:
  enabled: true # a mirror is no backup: it deletes on both disks
  keep: 14
