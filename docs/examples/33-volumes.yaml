# This document gives a node a default StorageClass whose volumes are on a mirror of two data disks.
role: single
raid:
  - name: data
    level: 1
    devices: [{ serial: EXAMPLE0001 }, { serial: EXAMPLE0002 }]
    mountPoint: /srv/data
volumes:
  path: /srv/data/volumes # Without a path, the volumes are on the system disk.
  images: # Leave this out to pull the pinned images from Docker Hub.
    provisioner: registry.example.net/rancher/local-path-provisioner:v0.0.37
    helper: registry.example.net/library/busybox:1.37.0
backup: # A mirror is not a backup. The control plane and the volumes go to this bucket every day.
  s3:
    endpoint: https://s3.example.net
    bucket: shop
    accessKeyId: shop
    secretAccessKeyFrom: { file: /etc/corium/secrets/s3 }
