# This cluster file sets up a ship with its own control plane, which operators reach through the hub of 07-hub.
# The ship runs and reboots at sea without the hub. Apply the file on board first: cctl cluster apply -f FILE
all:
  cluster:
    name: vessel-7
  install:
    disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
hub:
  endpoint: hub.example.net:51820 # The node resolves this name again when its address changes.
  publicKey: oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=
  network: 10.200.7.0/24 # Each site needs its own range. The machine below gets 10.200.7.11.
  operators: [10.200.0.0/24]
  mtu: 1380 # Satellite links have an MTU below 1500 and silently drop packets that are too large.
machines:
  - { name: vessel-7, role: single, address: 192.168.1.11 } # Other ships may use the same address.
