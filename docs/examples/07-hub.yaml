# This document sets up a hub with a public address, through which operators reach sites behind NAT.
# 08-site-behind-nat describes one such site. Any other WireGuard server can be the hub too.
role: single
cluster:
  name: office
node:
  name: hub
install:
  disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
wireguard:
  - name: wg0
    address: 10.200.0.1/16 # This range holds the operators and all sites.
    listenPort: 51820 # The office firewall must allow this UDP port.
    # Keep a copy of this key. A hub with a new key cannot reach any site.
    privateKeyFrom: { file: /etc/corium/secrets/hub-key }
    hub:
      operators: [10.200.0.0/24] # Only these addresses may start connections, so sites cannot reach each other.
    peers:
      - publicKey: STD2rTn0C9aHb+DNkcYnXFbNPo2gHX9/sCGGnafboTE= # This is an operator's laptop.
        allowedIPs: [10.200.0.2/32]
      - publicKey: aVJ0qmtkFBo4tQPAZLTkWcFqFBVc1LHdvAWqxGnYWT0= # `cctl cluster hub-peers` prints this for the ship.
        allowedIPs: [10.200.7.11/32]
