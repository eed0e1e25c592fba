# This document sets up the office end, with a fixed address, of a cluster that reaches a ship over WireGuard.
# 08-ship-sea-end describes the other end. Each node generates its own private key, which never leaves it. The node's
# status shows the public key.
role: controller
cluster:
  name: fleet
  endpoint: 10.9.0.1 # This address is inside the tunnel, so the API server is reached only through the tunnel.
  kubeletDirectory: /var/lib/kubelet
node:
  name: office
install:
  disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
wireguard:
  - name: wg0
    # This range must not overlap the pod and service ranges or any network that a harbor's router assigns.
    address: 10.9.0.1/24
    listenPort: 51820 # The office firewall must allow this UDP port.
    nodeAddress: true # Kubernetes uses this address instead of the one on the office network.
    generateKey: true
    peers:
      - publicKey: aVJ0qmtkFBo4tQPAZLTkWcFqFBVc1LHdvAWqxGnYWT0= # This is the ship's public key.
        allowedIPs: [10.9.0.2/32] # The /32 prefix allows only the ship's own address.
        # This peer has no endpoint: the ship's address changes in every harbor, so the ship opens the connection.
