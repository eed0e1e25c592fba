# This document installs Corium unattended from a USB drive onto two mirrored disks and keeps data on a third.
# Save it as config.yaml in the top directory of the drive. You find serial numbers on the disk labels and in the output
# of `cctl disk list`.
role: single
install:
  # A selector must match exactly one disk. Giving the type as well guards against a typo in the serial number.
  disk: { type: nvme, serial: EXAMPLE0001 }
  mirror: { type: nvme, serial: EXAMPLE0002 } # Either disk can boot if the other one fails.
  # The installer refuses a disk that holds any data, and names it. Set wipe: true to overwrite the data.
disks:
  - name: data
    device: /dev/disk/by-id/ata-EXAMPLE_0003 # A name like /dev/sdc may refer to another disk after a reboot.
    filesystem: xfs
    mountPoint: /srv/data
backup: # `cctl iso customize` adds your key. On any other seed, put the output of `cctl backup key` in recipients.
  path: /srv/data/backups # This path keeps the backups off the disks that they protect.
