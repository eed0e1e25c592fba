# Written by cctl cluster render. Edit the cluster file instead of this one.
role: controller
firewall:
  operators:
    - 203.0.113.0/24
  members:
    - 192.0.2.0/24
k0s:
  patch:
    spec:
      network:
        podCIDR: 172.20.0.0/16
        serviceCIDR: 172.21.0.0/16
        dualStack:
          enabled: true
          IPv6podCIDR: fd20::/108
          IPv6serviceCIDR: fd21::/108
network:
  cni: custom
node:
  name: c1
