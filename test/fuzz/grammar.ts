/** Generates valid documents from the schema's fields, with secrets wherever one is allowed. */
import { FINGERPRINT_EXAMPLE } from "../../config/schema/fields.ts";
import {
  chance,
  freeFormMap,
  type GeneratorState,
  list,
  maybe,
  type PlainMap,
  recordSecret,
  secretOrSource,
  seldom,
  source,
  unique,
} from "./generator.ts";
import { storage } from "./grammar-storage.ts";
import {
  TEST_CA_PEM,
  TEST_CONTROLLER_JOIN_TOKEN,
  generateWireguardKey,
  generatePassphrase,
  generateVrrpPassword,
  pickRandom,
  TEST_WORKER_JOIN_TOKEN,
  type DrawRandomInt,
} from "./secrets.ts";

export interface GeneratedDocument {
  readonly tree: PlainMap;
  readonly secrets: readonly string[];
}

const ROLES = ["single", "controller", "controller+worker", "worker", undefined] as const;
const SCHEDULES = ["daily", "Sun 04:00", "*-*-* 01:30:00", "Mon..Fri 22:30", "hourly", "*-*-1 03:00 UTC"];

function overlay(generator: GeneratorState, isNodeAddress: boolean): PlainMap {
  const at = generator.next++;
  const key = pickRandom(generator.draw, [
    () => ({ generateKey: true }),
    () => secretOrSource(generator, "privateKey", generateWireguardKey),
  ])();
  const peer = (): PlainMap => ({
    publicKey: Buffer.alloc(32, generator.next++).toString("base64"),
    allowedIPs: [
      `10.8.${generator.next++ % 250}.0/24`,
      ...(chance(generator) ? [`2001:db8::${generator.next++}/128`] : []),
    ],
    ...maybe(generator, "endpoint", () =>
      pickRandom(generator.draw, ["hub.example.net:51820", "[2001:db8::2]:1", "192.0.2.1:65535"]),
    ),
    ...maybe(generator, "persistentKeepalive", () => pickRandom(generator.draw, [0, 25, 65535])),
    ...(chance(generator) ? secretOrSource(generator, "presharedKey", generateWireguardKey) : {}),
  });
  const address = `10.9.${at % 250}.1/24`;
  return {
    name: `wg${at}`,
    address: chance(generator) ? address : [address, `fd00::${at}/64`],
    ...maybe(generator, "listenPort", () => pickRandom(generator.draw, [0, 10_000 + at])),
    ...maybe(generator, "mtu", () => pickRandom(generator.draw, [1280, 1420, 65535])),
    ...(isNodeAddress ? { nodeAddress: true } : maybe(generator, "hub", () => ({ operators: ["10.7.0.0/24"] }))),
    ...key,
    ...maybe(generator, "peers", () => list(generator, 2, peer)),
  };
}

const MANIFESTS = [
  "apiVersion: v1\nkind: Namespace\nmetadata: {name: a}\n",
  "---\n---\napiVersion: v1\nkind: List\nitems: [{kind: ConfigMap, metadata: {name: a, namespace: b}}]\n",
  "apiVersion: v1\nkind: Secret\nmetadata: &m {name: a, namespace: b}\nstringData: {a: b, c: *m}\n",
];

function workloads(generator: GeneratorState): PlainMap {
  const addon = (): PlainMap => {
    const own = {
      name: unique(generator, "repo"),
      url: pickRandom(generator.draw, ["https://c.example.net", "http://c.example.net/x"]),
    };
    const chart = chance(generator)
      ? { chart: "oci://r.example/a/b" }
      : { chart: `${own.name}/metallb`, repository: own };
    return {
      name: unique(generator, "addon"),
      ...chart,
      version: pickRandom(generator.draw, ["1.10.0", "v2.0.0-rc.1"]),
      ...(chance(generator)
        ? {}
        : pickRandom<PlainMap>(generator.draw, [
            { chart: "./a.tgz", version: "1.0.0", sha256: "ab".repeat(32), timeout: "20m" },
            {
              repository: {
                ...own,
                url: "https://c.example.net",
                user: "me",
                ...secretOrSource(generator, "password", generateVrrpPassword),
              },
            },
          ])),
      ...maybe(generator, "namespace", () => "kube-system"),
      ...maybe(generator, "values", () => freeFormMap(generator, 3)),
      ...maybe(generator, "valuesFrom", () => ({ file: "/etc/corium/secrets/values" })),
    };
  };
  const file = (): PlainMap => ({
    name: unique(generator, "f") + ".yaml",
    ...pickRandom<PlainMap>(generator.draw, [
      ...MANIFESTS.map((content) => ({ content })),
      { contentFrom: { file: "/etc/corium/secrets/objects" } },
    ]),
  });
  const stack = (): PlainMap => ({ name: unique(generator, "stack"), files: [file(), ...list(generator, 2, file)] });
  return {
    ...seldom(generator, "addons", () => list(generator, 2, addon)),
    ...seldom(generator, "manifests", () => list(generator, 2, stack)),
    ...seldom(generator, "k0s", () => ({ patch: freeFormMap(generator, 3), certificateRenewal: "manual" })),
    ...seldom(generator, "backup", () => ({
      enabled: true,
      ...maybe(generator, "schedule", () => pickRandom(generator.draw, SCHEDULES)),
      ...maybe(generator, "path", () => "/srv/a b"),
      ...maybe(generator, "keep", () => pickRandom(generator.draw, [1, 10_000])),
      ...maybe(generator, "recipients", () => ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"]),
      ...maybe(generator, "s3", () => ({
        endpoint: "https://s3.example.net",
        bucket: "shop",
        accessKeyId: "corium",
        ...maybe(generator, "region", () => "eu-central-1"),
        ...maybe(generator, "addressingStyle", () => "virtual"),
        ...maybe(generator, "folder", () => "sites/harbour"),
        ...secretOrSource(generator, "secretAccessKey", generateVrrpPassword),
      })),
      ...maybe(generator, "volumes", () => ({
        path: "/mnt/copies a%b",
        ...maybe(generator, "enabled", () => pickRandom(generator.draw, [true, false])),
        ...maybe(generator, "directories", () => ["/srv/up loads", "/opt/ü"]),
        ...maybe(generator, "consistency", () => pickRandom(generator.draw, ["live", "paused"])),
        ...maybe(generator, "maxPauseSeconds", () => pickRandom(generator.draw, [1, 600])),
        ...maybe(generator, "beforeChange", () => pickRandom(generator.draw, [true, false])),
        ...maybe(generator, "keep", () => pickRandom(generator.draw, [1, 10_000])),
        ...maybe(generator, "exclude", () => ["shop/cache-*", "*/metrics"]),
        ...maybe(generator, "excludeFiles", () => ["*.tmp", "/a b/[ü]"]),
        ...maybe(generator, "overrides", () => [
          { name: "shop/db", consistency: "paused", maxPauseSeconds: 600, excludeFiles: ["/log"] },
        ]),
      })),
      ...maybe(generator, "receiver", () => ({
        address: pickRandom(generator.draw, ["vault.lan", "[2001:db8::2]:7443"]),
        fingerprint: FINGERPRINT_EXAMPLE,
      })),
    })),
    ...seldom(generator, "backupStore", () => ({
      senders: [{ name: "shop", fingerprint: FINGERPRINT_EXAMPLE }],
      ...maybe(generator, "path", () => "/srv/a b"),
      ...maybe(generator, "maxPerSender", () => pickRandom(generator.draw, [2, 20_000])),
    })),
  };
}

function controlPlane(generator: GeneratorState, role: string | undefined): PlainMap {
  const hasHa = role !== "single" && chance(generator);
  const hasJoin = role !== "single" && role !== undefined && chance(generator);
  const ha = (): PlainMap => ({
    enabled: true,
    virtualIP: "192.0.2.100/24",
    ...secretOrSource(generator, "authPass", generateVrrpPassword),
    ...maybe(generator, "interface", () => "eno1.7"),
    ...maybe(generator, "virtualRouterID", () => pickRandom(generator.draw, [1, 255])),
    ...maybe(generator, "unicastPeers", () => ["192.0.2.11", "192.0.2.12"]),
  });
  const isSqlite = role === "single" || (role === "controller+worker" && !hasHa && !hasJoin);
  const cni = pickRandom(generator.draw, ["kuberouter", "calico", "custom"]);
  const handover = (): PlainMap => ({
    mode: pickRandom(generator.draw, ["manual", "automatic"]),
    stack: "cni",
    application: { name: "cilium", namespace: "argocd" },
  });
  return {
    ...(hasHa ? { ha: ha() } : {}),
    ...(hasJoin ? { join: secretOrSource(generator, "token", () => TEST_CONTROLLER_JOIN_TOKEN) } : {}),
    ...maybe(generator, "storage", () => ({ type: isSqlite && chance(generator) ? "sqlite" : "etcd" })),
    network: {
      ...maybe(generator, "podCIDR", () => "10.200.0.0/16"),
      ...maybe(generator, "serviceCIDR", () => "10.96.0.0/12"),
      cni,
      ...(cni === "custom" ? maybe(generator, "handover", handover) : {}),
    },
  };
}

const LINKS = [
  { match: "enp9s0", dhcp4: true, dhcp6: true, dhcpMetric: 2000, optional: true, disableEEE: true },
  { name: "br0", bridge: { members: ["enp6s0"], stp: true }, macAddress: "52:54:00:ab:cd:06" },
  {
    name: "bond0",
    bond: { members: ["enp7s0", "enp8s0"], mode: "802.3ad", lacpRate: "fast", transmitHashPolicy: "layer3+4" },
    mtu: 9000,
    disableOffloads: ["tso", "gso"],
  },
  {
    name: "bond0.7",
    vlan: { link: "bond0", id: 7 },
    addresses: ["203.0.113.10/24"],
    gateway: "203.0.113.1",
    routes: [{ to: "198.51.100.0/24", via: "203.0.113.254", metric: 200 }],
  },
];

function identity(generator: GeneratorState, role: string | undefined): PlainMap {
  const label = (): readonly [string, string] => [
    unique(generator, "example.com/l"),
    pickRandom(generator.draw, ["", "a", "y", "1.2"]),
  ];
  const api = pickRandom<() => PlainMap>(generator.draw, [
    () => ({ enabled: true, operatorCA: TEST_CA_PEM, ...maybe(generator, "awaitConfig", () => true) }),
    () => ({ operatorCAFrom: source(generator) }),
    () => ({ enabled: true, insecure: true }),
    () => ({ listen: ["192.0.2.7"], allowFrom: ["192.0.2.0/24", "2001:db8::7"] }),
    () => (role === undefined ? {} : { enabled: false }),
  ]);
  return {
    ...(role === undefined ? {} : { role }),
    cluster: {
      ...maybe(generator, "name", () => "harbour"),
      endpoint: pickRandom(generator.draw, ["192.0.2.100", "api.example.net"]),
      ...maybe(generator, "subjectAltNames", () => ["a.example.net", "2001:db8::5", "192.0.2.7"]),
      kubeletDirectory: "/var/lib/kubelet",
    },
    ...seldom(generator, "node", () => ({
      ...maybe(generator, "name", () => "n".repeat(63)),
      labels: Object.fromEntries(list(generator, 4, label)),
      sysctls: { "vm.max_map_count": 262144, "net.ipv4.tcp_rmem": "4096 131072 16777216" },
      modules: [{ name: "nbd", options: ["max_part=8"] }, "ip-vs"],
      lvmVolumeGroups: ["openebs"],
      kernelArgs: ["intel_iommu=on", "-nomodeset"],
      kubelet: {
        maxPods: 200,
        podPidsLimit: 4096,
        seccompDefault: true,
        reserved: { cpu: "500m", memory: "1Gi" },
        eviction: { memory: "200Mi", disk: "5%" },
      },
      taints: list(generator, 2, () => ({
        key: unique(generator, "example.com/t"),
        ...maybe(generator, "value", () => "v"),
        effect: pickRandom(generator.draw, ["NoSchedule", "PreferNoSchedule", "NoExecute"]),
      })),
    })),
    ...seldom(generator, "upgrades", () => ({
      automatic: pickRandom(generator.draw, ["download", "apply"]),
      ...maybe(generator, "schedule", () => pickRandom(generator.draw, SCHEDULES)),
      ...seldom(generator, "mode", () => pickRandom(generator.draw, ["self", "external"])),
      ...maybe(generator, "maxDownloadRate", () => "2Mbit"),
      source: { url: "https://releases.example.net/corium" },
    })),
    ...seldom(generator, "images", () => [
      { name: "k0s", seed: "k0s-images.tar", sha256: "ab".repeat(32) },
      { name: "shop", url: "http://depot.example.net/shop.tar", sha256: "CD".repeat(32) },
    ]),
    ...seldom(generator, "api", api),
    ...seldom(generator, "links", () => LINKS),
    ...seldom(generator, "dns", () => ({
      servers: ["203.0.113.53"],
      search: ["site.example.net"],
      useDhcpDomains: false,
    })),
    ...seldom(generator, "time", () => ({ servers: ["ntp.example.net"], wait: true })),
    ...seldom(generator, "logs", () => ({ maxSize: "1Gi", upload: "https://logs.example.net:19532" })),
    ...seldom(generator, "volumes", () => ({
      path: pickRandom(generator.draw, ["/srv/volumes", "/var/lib/volumes"]),
      ...maybe(generator, "images", () => ({ provisioner: "r.example.net:5000/lpp:v1", helper: "busybox:1.37" })),
    })),
    ...seldom(generator, "ups", () => ({
      server: "nas.example.net",
      ...maybe(generator, "port", () => 3494),
      ...maybe(generator, "name", () => "qnapups"),
      user: "monuser",
      ...secretOrSource(generator, "password", (draw) => `Zq${draw(1e9)}x${draw(1e9)}Jv`),
    })),
    ...seldom(generator, "access", () => ({ ssh: [`ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${"A".repeat(43)} ann`] })),
    ...seldom(generator, "firewall", () => ({
      ...maybe(generator, "enabled", () => true),
      operators: ["198.51.100.0/24", "2001:db8::7"],
      members: ["192.0.2.0/24"],
      allow: [{ port: 443 }, { port: "8000-8099", protocol: "udp", from: ["members", "203.0.113.7"] }],
    })),
    ...seldom(generator, "kubernetes", () => ({
      version: "v1.36.3+k0s.2",
      ...(role !== "worker" && {
        encryptSecrets: true,
        audit: true,
        podSecurity: { level: "baseline", exemptNamespaces: ["traefik"] },
      }),
    })),
  };
}

function outbound(generator: GeneratorState): PlainMap {
  const login = (): PlainMap => ({ user: "robot$shop", ...secretOrSource(generator, "password", generatePassphrase) });
  const proxyLogin = (): PlainMap =>
    chance(generator)
      ? { password: recordSecret(generator, generatePassphrase(generator.draw)) }
      : { passwordFrom: { file: "/etc/proxy" } };
  return {
    ...seldom(generator, "trust", () => ({ certificates: [TEST_CA_PEM] })),
    ...seldom(generator, "proxy", () => ({
      https: "http://proxy.example.net:3128",
      ...maybe(generator, "http", () => "https://[2001:db8::3]/"),
      ...maybe(generator, "exceptions", () => [".Example.net", "192.0.2.7/24", "fd00::1"]),
      ...(chance(generator) ? { user: "SITE\\node", ...proxyLogin() } : {}),
    })),
    ...seldom(generator, "registries", () =>
      list(generator, 2, () => ({
        host: `${unique(generator, "registry")}.example.net:5000`,
        ...maybe(generator, "mirrors", () => ["https://mirror.example.net/v2/hub", "http://192.0.2.9:5000"]),
        ...maybe(generator, "ca", () => TEST_CA_PEM),
        ...(chance(generator) ? login() : {}),
      })),
    ),
  };
}

/** Generates a random valid document. Across many calls, every field of the schema appears. */
export function generateValidDocument(draw: DrawRandomInt): GeneratedDocument {
  const generator: GeneratorState = { draw, secrets: [], next: 1 };
  const role = pickRandom(draw, ROLES);
  const isWorker = role === "worker";
  const tree: PlainMap = {
    ...identity(generator, role),
    ...storage(generator),
    ...seldom(generator, "wireguard", () => list(generator, 1, () => overlay(generator, false))),
    ...(isWorker
      ? { join: secretOrSource(generator, "token", () => TEST_WORKER_JOIN_TOKEN) }
      : controlPlane(generator, role)),
    ...(isWorker ? {} : workloads(generator)),
    ...outbound(generator),
  };
  const overlays = tree["wireguard"] as PlainMap[] | undefined;
  if (overlays !== undefined && chance(generator)) overlays.push(overlay(generator, true));
  else if (tree["node"] !== undefined) (tree["node"] as PlainMap)["addresses"] = ["192.0.2.0/24"];
  const handover = (tree["network"] as PlainMap | undefined)?.["handover"];
  if (handover !== undefined) {
    const stack = { name: "cni", files: [{ name: "cni.yaml", content: MANIFESTS[0] }] };
    tree["manifests"] = [...((tree["manifests"] as PlainMap[] | undefined) ?? []), stack];
  }
  return { tree, secrets: generator.secrets };
}
