# This document schedules nightly backups and automatic Sunday upgrades for a branch office.
role: single
upgrades:
  automatic: apply # With the value download, the node fetches and verifies an upgrade but leaves it to you to start.
  # Schedules use systemd's OnCalendar syntax, not cron's. They are in UTC unless they name a zone.
  schedule: Sun 04:00 America/Los_Angeles
  maxDownloadRate: 2Mbit # The rest of the line stays free for the office.
  source:
    # This URL serves the bundles and the index.json that `./dev publish` signs.
    url: https://releases.example.net/corium
backup:
  schedule: "*-*-* 01:30:00 America/Los_Angeles" # The backup runs before the upgrade, not at the same time.
  s3: # This copy survives the loss of the machine.
    endpoint: https://s3.example.net
    bucket: branch-backups
    accessKeyId: branch-office
    secretAccessKeyFrom: { file: /etc/corium/secrets/s3 }
  receiver: # Another copy goes to the next branch, whose backupStore lists this node.
    address: harbour.example.net
    fingerprint: SHA256:mVq0c3J1Zk8yTn5uR7dXw4LhB9sEaP6oGtYiKf2zQjU # `cctl pki show` lists it.
  keep: 14
backupStore: # This node stores the other branch's backups in return, and cannot decrypt them.
  senders:
    - { name: harbour, fingerprint: "SHA256:mVq0c3J1Zk8yTn5uR7dXw4LhB9sEaP6oGtYiKf2zQjU" }
ups: # The node shuts down when the battery of the UPS on the office's NAS is low.
  server: 192.0.2.5
  user: monuser
  passwordFrom: { file: /etc/corium/secrets/ups }
