# A branch office that looks after itself at night: backups daily, upgrades on Sunday.
role: single
upgrades:
  automatic: apply # download: fetched and checked, but started by a person
  schedule: Sun 04:00 # OnCalendar, as systemd has it; cron's "0 4 * * 0" is refused with this as the cure
  source:
    url: https://releases.example.net/corium # the bundles, and the index.json that `./dev publish` signs
# Not yet: this release makes no backups.
backup:
  enabled: true
  schedule: "*-*-* 01:30:00" # before the upgrade, not at the same time
  path: /var/lib/corium/backups
  keep: 14
