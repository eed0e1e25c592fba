# This document creates the cluster "harbour" on the first of three controllers that share a virtual IP.
# 05-joining-controller and 06-worker describe other nodes of the same cluster.
role: controller+worker # The role controller would run no pods on this node.
cluster:
  name: harbour
  endpoint: 192.0.2.100 # Nodes and kubectl use this address, which stays reachable when a controller fails.
  subjectAltNames: [api.harbour.example.net] # Clients use these names. Adding one later restarts k0s.
node:
  name: harbour-1
install:
  disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
ha:
  virtualIP: 192.0.2.100/24 # The address must be in the subnet of the interface and not assigned to any machine.
  interface: eno1 # If there are several interfaces, choose the one that reaches the other controllers.
  virtualRouterID: 120 # Another VRRP router with the same ID on this network would compete for the address.
  authPassFrom:
    # You supply the secret with `cctl enroll ADDR --config 04-first-controller.yaml --secret vrrp=FILE`.
    file: /etc/corium/secrets/vrrp # Avoid authPass, because documents end up in repositories and on USB drives.
# This document has no join block, so the node creates a cluster. On harbour-2, the same document would create a second
# cluster; the node refuses to do that if the virtual IP already responds.
