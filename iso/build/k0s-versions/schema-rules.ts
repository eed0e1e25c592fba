/**
 * What k0s checks in its Go code (pkg/apis/k0s/v1beta1), and so does not state in its CRD. `./dev k0s add` puts these
 * keywords into k0s/cluster-config.schema.json.
 */
// oxlint-disable unicorn/no-thenable -- `then` is a keyword of JSON Schema.
import type { PlainMap } from "../../../k0s/merge.ts";

const ref = (name: keyof typeof DEFINITIONS): PlainMap => ({ type: undefined, $ref: `#/$defs/${name}` });

const DEFINITIONS = {
  ip: {
    type: "string",
    anyOf: [{ format: "ipv4" }, { format: "ipv6" }],
    pattern:
      "^(((25[0-5]|2[0-4][0-9]|1?[0-9]?[0-9])\\.){3}(25[0-5]|2[0-4][0-9]|1?[0-9]?[0-9])|[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*)$",
  },
  cidr: {
    type: "string",
    pattern:
      "^(([0-9]{1,3}\\.){3}[0-9]{1,3}/([0-9]|[12][0-9]|3[0-2])|[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*/([0-9]|[1-9][0-9]|1[01][0-9]|12[0-8]))$",
  },
  cidr6: { type: "string", pattern: "^[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*/([0-9]|[1-9][0-9]|1[01][0-9]|12[0-8])$" },
  hostPort: { type: "string", pattern: "^(\\[[0-9A-Fa-f:.%]+\\]|[^\\[\\]:/\\s]+):[0-9]{1,5}$" },
  dnsOrIp: {
    type: "string",
    minLength: 1,
    pattern:
      "^([0-9A-Za-z_]([0-9A-Za-z_-]*[0-9A-Za-z_])?(\\.[0-9A-Za-z_]([0-9A-Za-z_-]*[0-9A-Za-z_])?)*\\.?|[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*)$",
  },
};

const DURATION = {
  pattern:
    "^[-+]?(0|([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|us|µs|μs|ms|s|m|h)(([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))*)$",
};
const REACHABLE = { not: { enum: ["0.0.0.0", "::"] } };
/** k0s decodes these fields, and everything below them, without a check for unknown keys. */
const DROPS_UNKNOWN_KEYS = { "x-k0s-rejects-unknown": false };
const KEEPALIVED = "spec.network.controlPlaneLoadBalancing.keepalived";

/**
 * The keywords to set on each field, by its path; `[]` stands for the items of a list. An undefined value removes the
 * CRD's keyword.
 */
export const SCHEMA_RULES: Readonly<Record<string, PlainMap>> = {
  "": { required: ["apiVersion", "kind"], "x-k0s-forgives": ["status"], $defs: DEFINITIONS },
  apiVersion: { type: undefined, const: "k0s.k0sproject.io/v1beta1", "x-k0s-ignores": true },
  kind: { type: undefined, const: "ClusterConfig", "x-k0s-ignores": true },
  metadata: {
    properties: {
      name: { type: "string", default: "k0s" },
      namespace: { type: "string", default: "kube-system" },
      labels: { type: "object", additionalProperties: { type: "string" } },
      annotations: { type: "object", additionalProperties: { type: "string" } },
      creationTimestamp: { type: ["string", "null"] },
    },
    additionalProperties: false,
    "x-k0s-rejects-unknown": true,
  },
  spec: {
    "x-k0s-forgives": ["podSecurityPolicy"],
    allOf: [
      {
        $comment: "NLLB and an external API address exclude each other",
        if: {
          properties: {
            network: {
              properties: {
                nodeLocalLoadBalancing: { properties: { enabled: { const: true } }, required: ["enabled"] },
              },
              required: ["nodeLocalLoadBalancing"],
            },
          },
          required: ["network"],
        },
        then: { properties: { api: { properties: { externalAddress: { const: "" } } } } },
      },
    ],
  },
  "spec.api": DROPS_UNKNOWN_KEYS,
  "spec.api.address": { ...ref("ip"), ...REACHABLE },
  "spec.api.externalAddress": {
    anyOf: [{ $ref: "#/$defs/dnsOrIp" }, { $ref: "#/$defs/hostPort" }, { const: "" }],
    ...REACHABLE,
  },
  "spec.api.ca.certificatesExpireAfter": DURATION,
  "spec.api.ca.expiresAfter": DURATION,
  "spec.api.sans[]": ref("dnsOrIp"),
  "spec.extensions.helm.charts[].name": {
    pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$",
  },
  "spec.featureGates[]": { required: ["name"] },
  "spec.images": DROPS_UNKNOWN_KEYS,
  "spec.konnectivity.externalAddress": ref("dnsOrIp"),
  "spec.network": {
    ...DROPS_UNKNOWN_KEYS,
    allOf: [
      {
        $comment: "dual stack: both IPv6 ranges required, main ranges IPv4",
        if: {
          properties: { dualStack: { properties: { enabled: { const: true } }, required: ["enabled"] } },
          required: ["dualStack"],
        },
        then: {
          properties: {
            dualStack: {
              required: ["IPv6podCIDR", "IPv6serviceCIDR"],
              properties: {
                // The limit stays while the lock has a k0s that enforces it, because a node may run or roll back to one.
                IPv6serviceCIDR: {
                  pattern: "/(10[89]|1[12][0-9])$",
                  "x-hint":
                    "a range of /108 or a smaller one, e.g. fd00:10:96::/108; only k0s 1.36.6 and later accept a larger one",
                },
              },
            },
            podCIDR: { pattern: "^[0-9.]+/" },
            serviceCIDR: { pattern: "^[0-9.]+/" },
          },
        },
      },
      {
        $comment: "dual stack with calico works only in mode bird",
        if: {
          properties: {
            provider: { const: "calico" },
            dualStack: { properties: { enabled: { const: true } }, required: ["enabled"] },
          },
          required: ["provider", "dualStack"],
        },
        then: {
          properties: { calico: { properties: { mode: { const: "bird" } }, required: ["mode"] } },
          required: ["calico"],
        },
      },
    ],
  },
  "spec.network.calico.overlay": { enum: ["Always", "Never", "CrossSubnet"] },
  "spec.network.clusterDomain": {
    pattern: "^[0-9A-Za-z_]([0-9A-Za-z_-]{0,62})?(\\.[0-9A-Za-z_]([0-9A-Za-z_-]{0,62})?)*\\.?$",
  },
  [`${KEEPALIVED}.virtualServers[].delayLoop`]: DURATION,
  [`${KEEPALIVED}.virtualServers[].ipAddress`]: { ...ref("ip"), minLength: undefined },
  [`${KEEPALIVED}.vrrpInstances[]`]: { dependentRequired: { unicastPeers: ["unicastSourceIP"] } },
  [`${KEEPALIVED}.vrrpInstances[].addressLabel`]: { minimum: 0, maximum: 4294967294 },
  [`${KEEPALIVED}.vrrpInstances[].unicastPeers[]`]: ref("ip"),
  [`${KEEPALIVED}.vrrpInstances[].unicastSourceIP`]: ref("ip"),
  [`${KEEPALIVED}.vrrpInstances[].virtualIPs[]`]: ref("cidr"),
  "spec.network.dualStack.IPv6podCIDR": ref("cidr6"),
  "spec.network.dualStack.IPv6serviceCIDR": ref("cidr6"),
  "spec.network.kubeProxy.healthzBindAddress": ref("hostPort"),
  "spec.network.kubeProxy.metricsBindAddress": ref("hostPort"),
  "spec.network.kubeProxy.iptables.minSyncPeriod": DURATION,
  "spec.network.kubeProxy.iptables.syncPeriod": DURATION,
  "spec.network.kubeProxy.ipvs.minSyncPeriod": DURATION,
  "spec.network.kubeProxy.ipvs.syncPeriod": DURATION,
  "spec.network.kubeProxy.ipvs.tcpFinTimeout": DURATION,
  "spec.network.kubeProxy.ipvs.tcpTimeout": DURATION,
  "spec.network.kubeProxy.ipvs.udpTimeout": DURATION,
  "spec.network.kubeProxy.nftables.minSyncPeriod": DURATION,
  "spec.network.kubeProxy.nftables.syncPeriod": DURATION,
  "spec.network.kubeProxy.mode": { enum: ["iptables", "ipvs", "userspace", "nftables"] },
  "spec.network.kuberouter.hairpin": { "x-k0s-ignores": true },
  "spec.network.podCIDR": ref("cidr"),
  "spec.network.serviceCIDR": ref("cidr"),
  "spec.storage": DROPS_UNKNOWN_KEYS,
  "spec.storage.etcd.ca.certificatesExpireAfter": DURATION,
  "spec.storage.etcd.ca.expiresAfter": DURATION,
  "spec.storage.etcd.externalCluster": {
    required: ["endpoints", "etcdPrefix"],
    dependentRequired: {
      caFile: ["clientCertFile", "clientKeyFile"],
      clientCertFile: ["caFile", "clientKeyFile"],
      clientKeyFile: ["caFile", "clientCertFile"],
    },
  },
  "spec.storage.etcd.externalCluster.endpoints[]": { minLength: 1 },
  "spec.storage.etcd.externalCluster.etcdPrefix": { minLength: 1 },
  "spec.workerProfiles[].name": { minLength: 1, maxLength: 63, pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$" },
  "spec.workerProfiles[].values": {
    additionalProperties: true,
    not: { anyOf: [{ required: ["clusterDNS"] }, { required: ["clusterDomain"] }, { required: ["staticPodURL"] }] },
    properties: { apiVersion: { const: "kubelet.config.k8s.io/v1beta1" }, kind: { const: "KubeletConfiguration" } },
  },
};
