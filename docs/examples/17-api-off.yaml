# A kiosk that nobody administers: no daemon, no port, no way in over the network.
# It can't be asked, changed or upgraded from afar; what it is stands here, and another document means a reset.
role: single # required: with the API off nobody could tell it later
node:
  name: kiosk-12
api:
  enabled: false # goes with no other field of the block
backup:
  enabled: true
  recipients:
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a # yours instead: cctl backup key
  schedule: "*-*-* 03:30:00" # quoted: text that starts with * is an alias to YAML
