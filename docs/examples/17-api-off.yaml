# A kiosk that nobody administers: no daemon, no port, no way in over the network.
# It can't be asked, changed or upgraded from afar; what it is stands here, and another document means a reset.
role: single # required: with the API off nobody could tell it later
node:
  name: kiosk-12
api:
  enabled: false # goes with no other field of the block
# Not yet: this release makes no backups.
backup:
  enabled: true
  schedule: "*-*-* 03:30:00" # quoted: text that starts with * is an alias to YAML
