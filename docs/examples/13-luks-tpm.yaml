# This document encrypts a data volume, which the TPM unlocks at boot.
# The encryption protects a stolen disk but not a stolen machine, because anyone who takes the whole machine can boot
# it.
role: single
raid:
  - name: data
    level: 1
    devices: [{ serial: EXAMPLE0001 }, { serial: EXAMPLE0002 }]
    filesystem: none # The encrypted volume uses the array, and a second filesystem on it would be refused.
luks:
  - name: vault
    device: /dev/md/data
    # TPM unlocking needs Secure Boot. Keep a copy of the saved recovery key: without it,
    # a firmware update can lock the volume permanently.
    unlock: tpm2
    filesystem: xfs
    mountPoint: /srv/vault
