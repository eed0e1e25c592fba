# This cluster file describes three controllers with a virtual IP and two workers, for `cctl cluster apply`.
# It has no join tokens and no VRRP password, because that command creates them.

all:
  cluster: { name: harbour, endpoint: 192.0.2.100 }
  # The ranges belong here and not under controllers, because workers need them too.
  network: { podCIDR: 10.200.0.0/16, serviceCIDR: 10.201.0.0/16 }
  install:
    disk: { type: nvme } # The selector must match exactly one disk in each machine.

controllers:
  ha:
    virtualIP: 192.0.2.100/24
    unicastPeers: auto # Each controller gets the addresses of the other two, so the network need not carry multicast.

workers:
  node:
    labels: { pool: general }

# An address says where the API is reached, and configures nothing. Reserve these in your DHCP server.
machines:
  - { name: harbour-1, role: controller+worker, address: 192.0.2.11 } # The first controller creates the cluster.
  - { name: harbour-2, role: controller+worker, address: 192.0.2.12 }
  - { name: harbour-3, role: controller+worker, address: 192.0.2.13 }
  - { name: press-1, role: worker, mac: "52:54:00:00:00:21" } # With --netboot, the MAC address is enough.
  - name: press-2
    role: worker
    address: 192.0.2.22
    document: # A static address goes here, because every machine would get one from a shared block.
      links:
        - { match: eno1, addresses: [192.0.2.22/24], gateway: 192.0.2.1 }
      dns: { servers: [192.0.2.1] }
