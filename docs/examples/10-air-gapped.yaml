# This document sets up an air-gapped site that pulls images and charts from a registry on its own network.
role: single
cluster:
  name: vault-site
node:
  name: vault-1
addons:
  - name: whoami
    chart: oci://registry.vault.example.net/charts/whoami
    version: 1.10.0 # Give the chart's full version. With 1.10, every start of k0s would upgrade the release.
    repository: # An oci:// chart needs this for a password or a digest. Helm does not use the block registries.
      name: vault
      url: oci://registry.vault.example.net
      user: vault-1
      passwordFrom:
        file: /etc/corium/secrets/registry
manifests:
  - name: registry-access # A manifest can replace a chart and needs no download.
    files:
      - name: namespace.yaml
        content: |
          apiVersion: v1
          kind: Namespace
          metadata:
            name: whoami
k0s:
  patch: # The patch is merged into k0s.yaml last. A key that k0s does not know causes a warning.
    spec:
      images:
        repository: registry.vault.example.net/k0s # This value replaces the registry host of every k0s image.
        # `k0s airgap list-images --all` lists the images. With ha, you need one more, without which no worker can reach
        # the cluster: quay.io/k0sproject/envoy-distroless:v1.39.0
        default_pull_policy: IfNotPresent
