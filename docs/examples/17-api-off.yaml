# This document sets up an unmanaged kiosk with no API daemon, no API port and no remote administration.
# You cannot query, change or upgrade the node remotely. To use a different document, you must reset the node.
role: single # The role is required, because you cannot supply it later with the API disabled.
node:
  name: kiosk-12
api:
  enabled: false # You cannot combine this value with any other field of the block.
backup: # `cctl iso customize` adds your key. On any other seed, put the output of `cctl backup key` in recipients.
  # A schedule is in UTC unless it names a zone.
  schedule: "*-*-* 03:30:00 Asia/Tokyo" # Without quotes, YAML would read a value that starts with * as an alias.
