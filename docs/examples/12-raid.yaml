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
backup:
  enabled: true # a mirror is no backup: it deletes on both disks
  recipients:
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a # yours instead: cctl backup key
  keep: 14
