#cloud-config
# This document is cloud-config user data from a hypervisor, of which Corium reads only the corium: block.
# The image does not run cloud-init, so other top-level keys (hostname, users, runcmd …) have no effect, and validation
# warns about each. You can put notes and YAML anchors in keys that start with x-.
x-site: &site north
corium:
  role: single
  node:
    name: till-2 # This field replaces the hostname key of cloud-init.
    labels:
      example.com/site: *site
  addons:
    - name: cert-manager
      chart: jetstack/cert-manager # The format is repository/chart. You declare a repository once for all add-ons.
      version: v1.21.1
      namespace: cert-manager
      repository:
        name: jetstack
        url: https://charts.jetstack.io
      values:
        crds:
          enabled: true # Do not quote booleans: a chart's `if` treats any quoted text as true, even "false".
