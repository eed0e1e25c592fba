# A site without any way to a registry: the images come on the stick that holds this document.
# The installation copies the bundle to the disk, so the stick may go before the node first boots.
role: single
install:
  disk: { serial: EXAMPLE0001 }
images:
  - name: k0s
    seed: k0s-images.tar # a plain tar, beside config.yaml
    sha256: 9f2b5c1de07a4486b3c8d1f0a6e59b7c42d83e1f5a0c97b6d4e2f8a1c3b5d7e9 # checked before a disk is touched
