# This document installs Corium with encrypted state and data partitions, which the TPM unlocks at boot.
# The machine needs a TPM 2 and Secure Boot. Keep the recovery key: without it, a firmware update can lock you out.
role: single
install:
  disk: { type: nvme }
  encrypt: tpm2 # Encryption cannot be added after the installation.
# An unattended installation encrypts the recovery key to backup.recipients. `cctl iso customize` adds your key there.
backup: {}
