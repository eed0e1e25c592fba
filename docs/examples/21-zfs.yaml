# A file server's disks as a ZFS pool: two mirrors, so that any one disk may die, and snapshots cost nothing.
# Only images of the ZFS flavour carry it out; any other one says so and changes nothing.
role: single
# Not yet: this release has no ZFS, and its nodes refuse pools.
zfs:
  - name: tank
    vdevs: # the pool is striped over its vdevs: more mirrors, more room and speed
      - type: mirror
        devices: [{ serial: EXAMPLE0001 }, { serial: EXAMPLE0002 }]
      - type: mirror
        devices: [{ serial: EXAMPLE0003 }, { serial: EXAMPLE0004 }]
    mountPoint: /srv/tank
    options: { ashift: 12 } # for sectors of 4096 bytes; can't be changed later
    filesystemOptions: { compression: zstd }
    datasets:
      - { name: backups, quota: 500G }
backup:
  enabled: true
  recipients:
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a # yours instead: cctl backup key
  path: /srv/tank/backups
