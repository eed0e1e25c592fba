# This document gives pods IPv4 and IPv6 addresses through k0s.patch, because Corium has no dual-stack fields.
role: controller
network:
  podCIDR: 10.244.0.0/16 # This range stays IPv4. An IPv6-only cluster is refused.
  serviceCIDR: 10.96.0.0/16
  cni: calico
k0s:
  # The patch merges maps by key and replaces lists and scalar values. The documents of workers also need
  # spec.network.dualStack in their patch, for their kubelets and firewalls. A cluster file gives it to them.
  patch:
    spec:
      network:
        calico:
          mode: bird # Only this mode supports dual stack.
        dualStack:
          enabled: true
          IPv6podCIDR: fd00:10:244::/108 # The prefix must be /101 to /117, because each node takes a /117.
          IPv6serviceCIDR: fd00:10:96::/108 # k0s accepts only a /108 or a smaller range.
