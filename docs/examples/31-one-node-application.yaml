# This document runs an application that keeps its data on one node, behind Traefik on ports 80 and 443.
# When it is ready, `curl --user admin http://NODE/` prints the page. ../reference/products.md says how this was tested.
role: single
cluster:
  name: shop
install:
  disk: { type: nvme }
volumes: {} # Volume claims get directories under /var/lib/volumes.
node:
  kubelet: { podPidsLimit: 4096 }
kubernetes:
  podSecurity: { exemptNamespaces: [traefik] } # Traefik needs host ports.
backup:
  s3:
    endpoint: https://s3.example.net
    bucket: shop-backups
    accessKeyId: corium-shop
    secretAccessKeyFrom: { file: /etc/corium/secrets/s3 }
addons:
  - name: traefik
    chart: traefik/traefik
    version: 41.3.0
    namespace: traefik
    repository: { name: traefik, url: https://traefik.github.io/charts }
    values:
      service: { spec: { type: ClusterIP } } # A LoadBalancer Service would never get an address.
      ports: { web: { hostPort: 80 }, websecure: { hostPort: 443 } }
      updateStrategy: { type: Recreate } # Two pods cannot share a host port.
manifests:
  - name: hello # This web server adds a line to its page each time that it starts.
    files:
      # kubectl create secret generic hello -n default --from-literal PASSWORD=… --dry-run=client -o yaml >secrets/hello
      - { name: password.yaml, contentFrom: { file: /etc/corium/secrets/hello } }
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
                    envFrom: [{ secretRef: { name: hello } }]
                    command: [sh, -c]
                    args:
                      - echo started at $(date +%T) >>/data/index.html && echo "/:admin:$PASSWORD" >/tmp/login &&
                        exec httpd -f -h /data -c /tmp/login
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
