# This document sets up a dedicated worker that downloads its join token, so the controllers can start later.
role: worker
cluster:
  name: harbour
  endpoint: 192.0.2.100 # The node warns if the token points to a different endpoint.
node:
  name: press-3
  labels:
    pool: press # Pods with nodeSelector {pool: press} are scheduled here.
    example.com/line: "3" # Labels are strings, and 3 without quotes would be a number.
  taints:
    - { key: dedicated, value: press, effect: NoSchedule } # This taint keeps all other pods away.
  sysctls:
    vm.max_map_count: 2097152 # You can change this on a running node with --confirm-within.
  modules: [nbd] # The node loads these modules immediately and at every boot.
  lvmVolumeGroups: [openebs] # The node activates these groups before k0s starts. It does not create them.
  kernelArgs: [intel_iommu=on] # On an installed node, `cctl upgrade --kernel-args` puts a change into effect.
  kubelet: # A change restarts k0s, but the pods keep running.
    maxPods: 60
    reserved: { cpu: 500m, memory: 1Gi }
    eviction: { memory: 500Mi, disk: 5% }
install:
  disk: { type: nvme } # A machine that runs from the ISO installs to the one disk that matches, if it is blank.
logs:
  maxSize: 1Gi
  upload: https://logs.example.net:19532 # The collector must speak the protocol of systemd-journal-remote.
access:
  ssh: # These keys log in as root. Without a key, the SSH daemon does not run.
    - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAVbNilBQ9DMtUmPx0C+MQnOHeVy7wBcFsSZBRjRI0WX ann@example.net
join:
  tokenFrom:
    url: https://seed.example.net/tokens/press-3 # The URL must use HTTPS. The node retries until it responds.
    authFile: /etc/corium/secrets/seed.token # The node sends this as a bearer token, so the URL alone grants no access.
    waitFor: 30m
api:
  allowFrom: [192.0.2.0/24] # The API refuses all other addresses, whatever certificate they present.
  operatorCAFrom:
    # This file comes from secrets/ on the USB drive, so you do not need a claim code.
    file: /etc/corium/secrets/operator-ca.pem
