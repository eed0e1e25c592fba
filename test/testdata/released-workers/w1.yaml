# Written by cctl cluster render. Edit the cluster file instead of this one.
role: worker
firewall:
  operators:
    - 203.0.113.0/24
  members:
    - 192.0.2.0/24
node:
  name: w1
join:
  tokenFrom:
    file: /etc/corium/secrets/join-token
    waitFor: "1h"
