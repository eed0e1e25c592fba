# A branch office that looks after itself at night: backups daily, upgrades on Sunday.
role: single
upgrades:
  automatic: apply # download: fetched and checked, but started by a person
  schedule: Sun 04:00 # OnCalendar, as systemd has it; cron's "0 4 * * 0" is refused with this as the cure
  source:
    url: https://releases.example.net/corium # the bundles, and the index.json that `./dev publish` signs
backup:
  enabled: true
  recipients:
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a # yours instead: cctl backup key
  schedule: "*-*-* 01:30:00" # before the upgrade, not at the same time
  path: /var/corium/backups
  s3: # a copy that outlives the machine
    endpoint: https://s3.example.net
    bucket: branch-backups
    accessKeyId: branch-office
    secretAccessKeyFrom: { file: /etc/corium/secrets/s3 }
  receiver: # and one at the next branch, whose backupStore names this node
    address: harbour.example.net
    fingerprint: SHA256:mVq0c3J1Zk8yTn5uR7dXw4LhB9sEaP6oGtYiKf2zQjU # cctl pki show lists it
  keep: 14
backupStore: # the same favour in return; this node can open none of them
  senders:
    - { name: harbour, fingerprint: "SHA256:mVq0c3J1Zk8yTn5uR7dXw4LhB9sEaP6oGtYiKf2zQjU" }
