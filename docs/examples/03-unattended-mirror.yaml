# Unattended from a stick: the live system installs itself to two disks and keeps data on a third.
# Put this file as config.yaml at the top of the stick. Serial numbers are on the disks' labels and in `cctl disks`.
role: single
install:
  # A selector must match exactly one disk. The type beside the serial number guards against a slip of the pen.
  disk: { type: nvme, serial: EXAMPLE0001 }
  mirror: { type: nvme, serial: EXAMPLE0002 } # either one boots when the other is gone
  # wipe: true would overwrite data on them. Without it a disk that holds anything is refused, by name.
disks:
  - name: data
    device: /dev/disk/by-id/ata-EXAMPLE_0003 # /dev/sdc may be another disk at the next boot
    filesystem: xfs
    mountPoint: /srv/data
backup:
  enabled: true
  recipients:
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a # yours instead: cctl backup key
  path: /srv/data/backups # off the disks that the backup is for
