# This document installs one chart from a file and another from a repository that needs a password.
role: single
addons:
  - name: till
    chart: ./charts/till-1.4.0.tgz # The path starts at this document, and the file is sent with it.
    version: 1.4.0
    sha256: 4c7e0a92b1d35f68e8a4c2d09b7f13e65a8d4c0f2e9b67a1d3c5f8e0b2a4d6c8
    valuesFrom:
      file: /etc/corium/secrets/till-values.yaml # These values are merged over any in this document.
  - name: stock
    chart: depot/stock
    version: 2.1.0
    timeout: 45m # Its images take more than the default of ten minutes over this site's link.
    repository:
      name: depot
      url: https://charts.example.net
      user: shop-7
      passwordFrom:
        file: /etc/corium/secrets/charts # Send it with --secret charts=FILE.
manifests:
  - name: till
    files:
      - name: tls.yaml
        contentFrom:
          file: /etc/corium/secrets/till-tls.yaml
