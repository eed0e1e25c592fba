# This document installs Corium with encrypted state and data partitions, which the TPM unlocks at boot.
# The machine needs a TPM 2 and Secure Boot. Keep the recovery key: without it, a firmware update can lock you out.
role: single
install:
  disk: { type: nvme }
  encrypt: tpm2 # Encryption cannot be added after the installation.
backup:
  enabled: true
  recipients:
    # An unattended installation encrypts the recovery key to these. Replace this with your key from `cctl backup key`.
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a
