# This document serves a whole rack that boots over the network, where each node then waits for its own document.
# Serve it over HTTPS or pin it with corium.config.sha256=. Keep secrets out of it, because the whole network can read
# it.
install:
  # Exactly one disk per machine must match. Otherwise the node lists all of its disks.
  disk: { type: nvme, minSize: 200GB, maxSize: 2.1TB }
api:
  operatorCAFrom:
    url: https://seed.example.net/operator-ca.pem
    waitFor: 15m
  awaitConfig: true # The node installs itself but is not provisioned until `cctl apply` supplies its own document.
