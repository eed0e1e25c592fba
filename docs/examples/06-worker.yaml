# A worker for one purpose that fetches its token: the controllers may come up later.
role: worker
cluster:
  name: harbour
  endpoint: 192.0.2.100 # a token that leads elsewhere is then a warning
node:
  name: press-3
  labels:
    pool: press # pods with nodeSelector {pool: press} come here …
    example.com/line: "3" # quoted: 3 would be a number, and labels are text
  taints:
    - { key: dedicated, value: press, effect: NoSchedule } # … and all others stay away
  sysctls:
    vm.max_map_count: 262144 # may be changed in service, with --confirm-within
  modules: [nbd] # loaded at once, and at each boot
  kubelet: # a change restarts k0s; the pods go on
    maxPods: 60
    reserved: { cpu: 500m, memory: 1Gi }
    eviction: { memory: 500Mi, disk: 5% }
logs:
  maxSize: 1Gi
  upload: https://logs.example.net:19532 # systemd-journal-remote, or whatever speaks its protocol
access:
  ssh: # as root; without a key no daemon runs
    - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAVbNilBQ9DMtUmPx0C+MQnOHeVy7wBcFsSZBRjRI0WX ann@example.net
join:
  tokenFrom:
    url: https://seed.example.net/tokens/press-3 # https only; asked again until it answers
    authFile: /etc/corium/secrets/seed.token # sent as bearer token, so that the address alone opens nothing
    waitFor: 30m
api:
  allowFrom: [192.0.2.0/24] # everybody else is refused, whatever certificate they have
  operatorCAFrom:
    file: /etc/corium/secrets/operator-ca.pem # from secrets/ on its stick: nobody types a code
