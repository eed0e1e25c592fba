# The other files in this directory are the documents that `cctl cluster render` of commit 8d5b85a8 wrote for this file.
all:
  firewall: { operators: [203.0.113.0/24], members: [192.0.2.0/24] }
  k0s: { patch: { spec: { network: { podCIDR: 172.20.0.0/16, serviceCIDR: 172.21.0.0/16 } } } }
controllers:
  network: { cni: custom }
  k0s:
    patch:
      spec:
        network:
          dualStack: { enabled: true, IPv6podCIDR: "fd20::/108", IPv6serviceCIDR: "fd21::/108" }
machines:
  - { name: c1, role: controller, address: 192.0.2.11 }
  - { name: w1, role: worker, address: 192.0.2.21 }
