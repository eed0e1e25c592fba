# This document installs Cilium as an add-on, in place of the CNI that k0s brings.
# The values come from Cilium's documentation. Cilium has not been run on Corium.
role: single
network:
  cni: custom # The node is not Ready until Cilium runs.
addons:
  - name: cilium
    chart: cilium/cilium
    version: 1.20.0
    namespace: kube-system
    repository: { name: cilium, url: https://helm.cilium.io }
    values:
      ipam: { mode: kubernetes } # Cilium's own pool, 10.0.0.0/8, overlaps the Service range and many sites' networks.
      operator: { replicas: 1 } # A second replica needs a second node.
