# This document joins a second controller to the cluster of 04-first-controller with a token.
# The cluster-wide settings (cluster, network, ha, add-ons) must be identical on all controllers, so copy them instead
# of retyping them.
role: controller+worker
cluster:
  name: harbour
  endpoint: 192.0.2.100
  subjectAltNames: [api.harbour.example.net]
node:
  name: harbour-2
install:
  disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
ha:
  virtualIP: 192.0.2.100/24
  interface: eno1
  virtualRouterID: 120
  authPassFrom:
    file: /etc/corium/secrets/vrrp
join:
  tokenFrom:
    # This file holds the output of `cctl join-token harbour-1 --role controller`. A worker token is refused. You supply
    # it with the claim, or later with `cctl apply harbour-2 --secret join-token=FILE`.
    file: /etc/corium/secrets/join-token
    waitFor: 30m # The first controller may still be starting.
