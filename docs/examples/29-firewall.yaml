# This document sets up a controller with a firewall, which admits only the cluster, its operators and web traffic.
role: controller+worker
cluster:
  name: harbour
  endpoint: 192.0.2.11
install:
  disk: { type: nvme }
firewall:
  operators: [198.51.100.0/24] # Only these addresses can use cctl, kubectl and SSH, so include your own.
  members: [192.0.2.0/24] # With the whole subnet, a new node can join without a change to this one.
  allow:
    - { port: 443 } # An ingress controller with hostNetwork needs an entry. A NodePort or a hostPort does not.
    - { port: 7946, from: [members] } # The speakers of MetalLB use this port with both protocols.
    - { port: 7946, protocol: udp, from: [members] }
