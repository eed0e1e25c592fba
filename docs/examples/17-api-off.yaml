# This document sets up an unmanaged kiosk with no API daemon, no API port and no remote administration.
# You cannot query, change or upgrade the node remotely. To use a different document, you must reset the node.
role: single # The role is required, because you cannot supply it later with the API disabled.
node:
  name: kiosk-12
api:
  enabled: false # You cannot combine this value with any other field of the block.
backup:
  enabled: true
  recipients:
    # Replace this with your own key from `cctl backup key`.
    - age1qkh42vlm0hd64flr2zx0qn4eryykaa9dumztg7cmyqlh6jw6n5cqykd49a
  # A schedule is in UTC unless it names a zone.
  schedule: "*-*-* 03:30:00 Asia/Tokyo" # Without quotes, YAML would read a value that starts with * as an alias.
