# This document is for a test bench, where the first client to connect claims the node without a code.
# Never use it on an untrusted network, because that client gets permanent control of the machine.
role: single
api:
  enabled: true # The insecure mode requires you to enable the API explicitly.
  insecure: true
k0s:
  certificateRenewal: manual # The node never restarts k0s by itself, so you must do that once a year.
  patch:
    spec:
      telemetry: { enabled: false } # This value is already the default, so the patch changes nothing.
