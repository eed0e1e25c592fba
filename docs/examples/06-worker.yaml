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
join:
  tokenFrom:
    url: https://seed.example.net/tokens/press-3 # https only; asked again until it answers
    authFile: /etc/corium/secrets/seed.token # sent as bearer token, so that the address alone opens nothing
    waitFor: 30m
api:
  operatorCAFrom:
    file: /etc/corium/secrets/operator-ca.pem # from secrets/ on its stick: nobody types a code
