# This document sets up the first of three controllers that are linked by an overlay, with mirrored and encrypted disks.
# It uses many blocks at once to show how they fit together. A real site needs only a few of them.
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
    topology.kubernetes.io/zone: quay-north # This is one of the few kubernetes.io labels that a node may set on itself.
install: # A disk can have only one purpose in the whole document.
  disk: { type: nvme, serial: EXAMPLE0001 }
  mirror: { type: nvme, serial: EXAMPLE0002 }
raid:
  - name: k0s
    level: 1
    devices: [/dev/disk/by-id/ata-EXAMPLE_0003, /dev/disk/by-id/ata-EXAMPLE_0004]
    mountPoint: /var/lib/k0s # etcd needs low-latency disks.
  - name: data
    level: 10 # RAID 5 and 6 can lose data that is being written during a power loss.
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
    nodeAddress: true # The controllers communicate through the tunnel. Only the virtual IP is outside it.
    privateKeyFrom:
      file: /etc/corium/secrets/wg0.key # Reusing an existing key means that the peers need no new public key.
    peers:
      - publicKey: oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=
        endpoint: harbour-2.example.net:51820
        allowedIPs: [10.9.0.2/32]
        persistentKeepalive: 25
      - publicKey: aVJ0qmtkFBo4tQPAZLTkWcFqFBVc1LHdvAWqxGnYWT0=
        endpoint: "[2001:db8::3]:51820" # An IPv6 address needs brackets, and the brackets need quotes.
        allowedIPs: [10.9.0.3/32] # The same range on two peers is refused, because one of them would get no traffic.
        persistentKeepalive: 25
ha:
  virtualIP: 192.0.2.100/24 # The virtual IP must be outside all of the ranges above.
  interface: eno1 # This interface is on the clients' network, not on the overlay.
  virtualRouterID: 120
  unicastPeers: [192.0.2.12, 192.0.2.13] # This site's switches drop multicast.
  authPassFrom:
    file: /etc/corium/secrets/vrrp
kubernetes:
  podSecurity: { exemptNamespaces: [metallb-system] } # MetalLB needs the host's network.
addons: # The add-ons must be identical on all three controllers.
  - name: metallb
    chart: metallb/metallb
    version: 0.16.1
    namespace: metallb-system
    repository: { name: metallb, url: https://metallb.github.io/metallb }
    values:
      frrk8s: { enabled: false } # Only BGP needs FRR.
manifests:
  - name: metallb-pool # The cluster refuses these objects until MetalLB runs, and Corium then retries them.
    files:
      - name: pool.yaml
        content: |
          apiVersion: metallb.io/v1beta1
          kind: IPAddressPool
          metadata: { name: lan, namespace: metallb-system }
          spec:
            addresses: [192.0.2.200-192.0.2.220] # Use free addresses in the nodes' subnet, outside the DHCP pool.
          ---
          apiVersion: metallb.io/v1beta1
          kind: L2Advertisement
          metadata: { name: lan, namespace: metallb-system }
          spec: { ipAddressPools: [lan] }
backup:
  schedule: "*-*-* 01:30:00 Europe/Berlin" # A schedule is in UTC unless it names a zone.
  path: /srv/vault/backups
upgrades:
  automatic: download # An operator upgrades the controllers one at a time.
  schedule: Sat 04:00 Europe/Berlin
  source: { url: https://releases.example.net/corium }
api:
  operatorCAFrom:
    file: /etc/corium/secrets/operator-ca.pem
k0s:
  patch:
    spec:
      controllerManager:
        extraArgs:
          node-monitor-grace-period: 60s # The links across this site are sometimes slow.
