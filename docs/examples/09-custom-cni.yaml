# This document installs a custom CNI once from a manifest and then hands it over to GitOps.
# The Namespace below is not a CNI: replace it with your CNI's manifests, as ../guides/cni-handover.md shows for Cilium.
# Without GitOps, use 24-cilium.
role: controller
network:
  podCIDR: 172.20.0.0/16 # This site already uses 10.x. You cannot change the cluster ranges later.
  serviceCIDR: 172.21.0.0/16
  cni: custom # k0s installs no CNI.
  handover:
    mode: automatic # Once the Application below is healthy, Corium releases the stack and Argo CD owns the CNI.
    stack: site-cni
    application: { name: cni, namespace: argocd }
manifests:
  - name: site-cni # Do not use "calico" or "kuberouter": k0s has stacks with those names and would remove this one.
    files:
      - name: namespace.yaml # The name must end in .yaml, because k0s silently ignores .yml files.
        content: |
          apiVersion: v1
          kind: Namespace
          metadata:
            name: site-cni
            labels: { pod-security.kubernetes.io/enforce: privileged } # A CNI needs the host.
