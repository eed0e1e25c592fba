# This document sets up the ship of 07-ship-shore-end, which opens the connection from behind each harbor's router.
role: worker
cluster:
  name: fleet
  endpoint: 10.9.0.1
  kubeletDirectory: /var/lib/kubelet
node:
  name: vessel-1
  taints:
    - { key: example.com/at-sea, effect: NoSchedule } # Only pods that can tolerate hours offline should run here.
install:
  disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
wireguard:
  - name: wg0
    address: 10.9.0.2/24
    mtu: 1380 # Satellite links have an MTU below 1500 and silently drop packets that are too large.
    nodeAddress: true
    generateKey: true
    peers:
      - publicKey: oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4= # This is the office's public key.
        endpoint: office.example.net:51820 # The node resolves this name again when its address changes.
        allowedIPs: [10.9.0.1/32]
        persistentKeepalive: 25 # Keepalives hold the router's NAT mapping open, so the office can reach an idle ship.
join:
  tokenFrom:
    file: /etc/corium/secrets/join-token # You supply this file with the claim (--secret) or in secrets/ on a USB drive.
