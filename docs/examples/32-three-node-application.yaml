# This cluster file runs an application on three nodes, behind Traefik at an address that MetalLB announces.
# When it is ready, `curl http://192.0.2.200/` prints the page. Its charts were rendered, but MetalLB was not run.

all:
  cluster: { name: harbour, endpoint: 192.0.2.100 }
  install:
    disk: { type: nvme }
  volumes: {} # A volume is on one node, so its pod waits while that node is down.
  backup:
    s3:
      endpoint: https://s3.example.net
      bucket: harbour
      accessKeyId: harbour
      secretAccessKeyFrom: { file: /etc/corium/secrets/s3 }
  firewall: # The speakers of MetalLB use this port with both protocols.
    allow: [{ port: 7946, from: [members] }, { port: 7946, protocol: udp, from: [members] }]

controllers:
  ha: { virtualIP: 192.0.2.100/24 } # This address is only for the Kubernetes API.
  kubernetes:
    podSecurity: { exemptNamespaces: [metallb-system] } # MetalLB needs the host's network.
  addons:
    - name: metallb
      chart: metallb/metallb
      version: 0.16.1
      namespace: metallb-system
      repository: { name: metallb, url: https://metallb.github.io/metallb }
      values:
        frrk8s: { enabled: false } # Only BGP needs FRR.
    - name: traefik
      chart: traefik/traefik
      version: 41.3.0
      namespace: traefik
      repository: { name: traefik, url: https://traefik.github.io/charts }
      timeout: 20m # Helm waits for Traefik's address, which needs MetalLB and its pool first.
      values:
        deployment: { kind: DaemonSet }
        service:
          annotations: { metallb.io/loadBalancerIPs: 192.0.2.200 }
  manifests:
    - name: metallb-pool # The cluster refuses these objects until MetalLB runs, and Corium then retries them.
      files:
        - name: pool.yaml
          content: |
            apiVersion: metallb.io/v1beta1
            kind: IPAddressPool
            metadata: { name: lan, namespace: metallb-system }
            spec:
              addresses: [192.0.2.200-192.0.2.220] # Use free addresses in the nodes' subnet, outside the DHCP pool.
            ---
            apiVersion: metallb.io/v1beta1
            kind: L2Advertisement
            metadata: { name: lan, namespace: metallb-system }
            spec: { ipAddressPools: [lan] }
    - name: hello # This web server adds a line to its page each time that it starts.
      files:
        - name: hello.yaml
          content: |
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: { name: hello, namespace: default }
            spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
            ---
            apiVersion: apps/v1
            kind: Deployment
            metadata: { name: hello, namespace: default }
            spec:
              strategy: { type: Recreate }
              selector: { matchLabels: { app: hello } }
              template:
                metadata: { labels: { app: hello } }
                spec:
                  terminationGracePeriodSeconds: 1
                  volumes: [{ name: data, persistentVolumeClaim: { claimName: hello } }]
                  containers:
                    - name: hello
                      image: docker.io/library/busybox:1.37.0
                      command: [sh, -c, "echo started at $(date +%T) >>/data/index.html && exec httpd -f -h /data"]
                      readinessProbe: { tcpSocket: { port: 80 } }
                      volumeMounts: [{ name: data, mountPath: /data }]
            ---
            apiVersion: v1
            kind: Service
            metadata: { name: hello, namespace: default }
            spec: { selector: { app: hello }, ports: [{ port: 80 }] }
            ---
            apiVersion: networking.k8s.io/v1
            kind: Ingress
            metadata: { name: hello, namespace: default }
            spec:
              ingressClassName: traefik
              rules:
                - http:
                    paths: [{ path: /, pathType: Prefix, backend: { service: { name: hello, port: { number: 80 } } } }]

machines:
  - { name: harbour-1, role: controller+worker, address: 192.0.2.11 }
  - { name: harbour-2, role: controller+worker, address: 192.0.2.12 }
  - { name: harbour-3, role: controller+worker, address: 192.0.2.13 }
