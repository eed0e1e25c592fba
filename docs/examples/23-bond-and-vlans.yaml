# This document sets up a network without DHCP: a bond, VLANs for the node and for storage, and local DNS and NTP
# servers.
role: single
node:
  addresses: [192.0.2.0/24] # Kubernetes uses the address in this subnet.
links:
  - name: bond0
    bond: { members: [eno1, eno2], mode: 802.3ad, lacpRate: fast, transmitHashPolicy: layer3+4 }
    mtu: 9000
    disableOffloads: [tso] # This and the next field apply to both members.
    disableEEE: true
  - name: servers
    vlan: { link: bond0, id: 7 }
    mtu: 1500
    addresses: [192.0.2.11/24, "2001:db8:7::11/64"]
    gateway: [192.0.2.1, "2001:db8:7::1"]
  - name: storage
    vlan: { link: bond0, id: 8 }
    addresses: [198.51.100.11/24]
    routes: [{ to: 203.0.113.0/24, via: 198.51.100.1 }]
  # This interface lets you connect a laptop at the rack.
  - { match: "52:54:00:12:34:58", addresses: [192.168.77.1/24], optional: true }
dns:
  servers: [192.0.2.53, 192.0.2.54]
  search: [site.example.net]
time:
  servers: [ntp.site.example.net]
  wait: true
