# This document sets up a site without any registry, where the images come on the same USB drive as the document.
# The installer copies the image bundle to the disk, so you can remove the drive before the node first boots.
role: single
install:
  disk: { serial: EXAMPLE0001 }
images:
  - name: k0s
    seed: k0s-images.tar # This file is an uncompressed tar archive next to config.yaml.
    # The installer verifies this checksum before it touches any disk.
    sha256: 9f2b5c1de07a4486b3c8d1f0a6e59b7c42d83e1f5a0c97b6d4e2f8a1c3b5d7e9
