# This document describes a ZFS pool of two mirrors, which survives the failure of any one disk and has cheap snapshots.
# Only the ZFS flavor of the image creates the pool. Any other image reports that and changes nothing.
role: single
cluster:
  kubeletDirectory: /var/lib/kubelet
# Not yet: this release has no ZFS, and its nodes refuse pools.
zfs:
  - name: tank
    vdevs: # The pool is striped across its vdevs, so more mirrors add capacity and speed.
      - type: mirror
        devices: [{ serial: EXAMPLE0001 }, { serial: EXAMPLE0002 }]
      - type: mirror
        devices: [{ serial: EXAMPLE0003 }, { serial: EXAMPLE0004 }]
    mountPoint: /srv/tank
    options: { ashift: 12 } # This value suits 4096-byte sectors. You cannot change it later.
    filesystemOptions: { compression: zstd }
    datasets:
      - { name: backups, quota: 500G }
backup:
  enabled: true
  recipients:
    # Replace this with your own key from `cctl backup key`.
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a
  path: /srv/tank/backups
