# This document sets up a plant that reaches the internet only through a proxy and has its own registry and CA.
role: single
trust:
  certificates:
    - &site |
      -----BEGIN CERTIFICATE-----
      MIIBhTCCASugAwIBAgIUCiUjLRKgqMuNJ5UO+PYgNY9nRHgwCgYIKoZIzj0EAwIw
      FzEVMBMGA1UEAwwMZXhhbXBsZSBzaXRlMCAXDTI2MTIyNjAyMjI1OFoYDzIwNzYw
      NDA3MDIyMjU4WjAXMRUwEwYDVQQDDAxleGFtcGxlIHNpdGUwWTATBgcqhkjOPQIB
      BggqhkjOPQMBBwNCAAQ8kGPju9ty216wKWEtZafVfZW8pIrK4rkxjBGrrwtEp+rQ
      3cTHSZqVg0YpWja8iS77gu+QyybBdUkbTGFj51tuo1MwUTAdBgNVHQ4EFgQUg4uC
      E9ZiEUlC1dt1caA4/2IyKOEwHwYDVR0jBBgwFoAUg4uCE9ZiEUlC1dt1caA4/2Iy
      KOEwDwYDVR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiEAg/I4zLyL4cW4
      WjBpuegfsM/hW2ZiEmVblMB7WMfhZLYCIHLftkhl0o0Ua5aIC/KQS5lS687sdUF+
      VwZmMh5m9eyL
      -----END CERTIFICATE-----
dns:
  useDhcpDomains: false # Pods do not get the search domain of the plant's DHCP server.
proxy:
  http: http://proxy.example.net:3128
  https: http://proxy.example.net:3128
  exceptions: [example.net] # The cluster's ranges and the node's own networks always bypass the proxy.
  user: plant
  passwordFrom: { file: /etc/corium/secrets/proxy }
registries:
  - host: registry.example.net
    ca: *site # This CA is already trusted above. Listed only here, it would apply only to this registry.
    user: robot$plant
    passwordFrom: { file: /etc/corium/secrets/registry }
  - host: docker.io
    mirrors: [https://registry.example.net/v2/hub] # The mirror uses the credentials of the entry above.
