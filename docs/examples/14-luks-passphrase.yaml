# This document unlocks an encrypted volume with a passphrase from a file, for a machine without a TPM.
# The file is on the system disk, so this protects a data disk that is sent for repair, but not a stolen machine.
role: single
luks:
  - name: vault
    device: { serial: EXAMPLE0004 }
    unlock: passphrase
    passphraseFrom:
      file: /etc/corium/secrets/vault # Avoid the passphrase field, which would stay in this document in plain text.
      waitFor: 5m # If the claim did not include the secret, the node waits for `cctl apply NODE --secret vault=FILE`.
    mountPoint: /srv/vault
