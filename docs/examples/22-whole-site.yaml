# A whole site: the first of three controllers, linked to the others over an overlay, with mirrored and encrypted disks.
# Everything at once, to show how the blocks go together; a real site needs a few of them.
role: controller+worker
cluster:
  name: harbour
  endpoint: 192.0.2.100
  subjectAltNames: [api.harbour.example.net]
network:
  podCIDR: 10.200.0.0/16
  serviceCIDR: 10.201.0.0/16
node:
  name: harbour-1
  labels:
    topology.kubernetes.io/zone: quay-north # one of the few kubernetes.io labels that a node may give itself
install: # each disk has one purpose in the whole document
  disk: { type: nvme, serial: EXAMPLE0001 }
  mirror: { type: nvme, serial: EXAMPLE0002 }
raid:
  - name: k0s
    level: 1
    devices: [/dev/disk/by-id/ata-EXAMPLE_0003, /dev/disk/by-id/ata-EXAMPLE_0004]
    mountPoint: /var/lib/k0s # etcd wants disks that answer fast
  - name: data
    level: 10 # 5 and 6 can lose what is being written at a power cut
    devices:
      - /dev/disk/by-id/ata-EXAMPLE_0005
      - /dev/disk/by-id/ata-EXAMPLE_0006
      - /dev/disk/by-id/ata-EXAMPLE_0007
      - /dev/disk/by-id/ata-EXAMPLE_0008
    filesystem: none
luks:
  - name: vault
    device: /dev/md/data
    unlock: tpm2
    filesystem: xfs
    mountPoint: /srv/vault
wireguard:
  - name: wg0
    address: 10.9.0.1/24
    listenPort: 51820
    nodeAddress: true # the controllers talk through the tunnel; only the shared address is outside of it
    privateKeyFrom:
      file: /etc/corium/secrets/wg0.key # a key that exists already, so that the peers need not be told a new one
    peers:
      - publicKey: oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=
        endpoint: harbour-2.example.net:51820
        allowedIPs: [10.9.0.2/32]
        persistentKeepalive: 25
      - publicKey: aVJ0qmtkFBo4tQPAZLTkWcFqFBVc1LHdvAWqxGnYWT0=
        endpoint: "[2001:db8::3]:51820" # an IPv6 address stands in brackets, and brackets in quotes
        allowedIPs: [10.9.0.3/32] # the same range on two peers would be refused: one of them would get nothing
        persistentKeepalive: 25
ha:
  enabled: true
  virtualIP: 192.0.2.100/24 # in none of the ranges above
  interface: eno1 # the network of the clients, not the overlay
  virtualRouterID: 120
  unicastPeers: [192.0.2.12, 192.0.2.13] # this site's switches drop multicast
  authPassFrom:
    file: /etc/corium/secrets/vrrp
addons: # the same on all three controllers
  - name: metallb
    chart: metallb/metallb
    version: 0.14.9
    namespace: metallb-system
    repository: { name: metallb, url: https://charts.example.com/metallb }
  - name: metallb-extra
    chart: metallb/frr # declared above, once
    version: 0.14.9
    namespace: metallb-system
backup:
  enabled: true
  recipients:
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a # yours instead: cctl backup key
  schedule: "*-*-* 01:30:00"
  path: /srv/vault/backups
upgrades:
  automatic: download # a controller is upgraded by a person, one after the other
  schedule: Sat 04:00
  source: { url: https://releases.example.net/corium }
api:
  operatorCAFrom:
    file: /etc/corium/secrets/operator-ca.pem
k0s:
  patch:
    spec:
      controllerManager:
        extraArgs:
          node-monitor-grace-period: 60s # links over the quay are slow at times
