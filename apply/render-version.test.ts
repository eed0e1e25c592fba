/**
 * Pins the rendered output to the render version. If this test fails, the same document renders differently than in the
 * last release: raise RENDER_VERSION first, then update the fingerprint. (Before the first release there is no need to
 * raise it.) Extend the inputs whenever the test misses a change.
 */
import { expect, test } from "bun:test";
import type { Document } from "../config/document.ts";
import { type RenderedNodeConfig, type NodeRenderInput, renderNodeConfig } from "../render/node-config.ts";
import { makeDocument } from "../test/support/document-fixture.ts";
import { canonicalJson } from "../lib/core/canonical-json.ts";
import { RENDER_VERSION } from "./render-version.ts";
import { sha256Of } from "../lib/core/sha256.ts";

const PINNED = { renderVersion: 9, fingerprint: "e1cc8c0c5d5c10f5" };

interface Secrets {
  readonly authPass: string;
  readonly privateKey: string;
  readonly presharedKey: string;
  readonly passphrase: string;
  readonly token: string;
}

const secretsOf = (mark: string): Secrets => ({
  authPass: `pass-${mark}`,
  privateKey: `private-${mark}`,
  presharedKey: `preshared-${mark}`,
  passphrase: `passphrase-${mark}`,
  token: `token-${mark}`,
});

const addon = { name: "a", chart: "oci://r.example.com/a", namespace: "default" };
const mesh = { name: "wg0", address: ["10.9.0.2/24"], nodeAddress: true, generateKey: true, peers: [] };
const disk = { filesystem: "ext4", wipe: false } as const;

/** Returns a controller with every feature, a joining worker and a dual-stack single node. */
const documents = ({ authPass, privateKey, presharedKey, passphrase, token }: Secrets): readonly Document[] => [
  makeDocument({
    role: "controller+worker",
    cluster: { name: "harbour", endpoint: "192.0.2.9", subjectAltNames: ["k8s.example.net"] },
    network: { podCIDR: "10.200.0.0/16", serviceCIDR: "10.201.0.0/16", cni: "calico" },
    node: { name: "c1", labels: { b: "2", a: "1" }, taints: [{ key: "k", effect: "NoSchedule" }] },
    addons: [
      {
        ...addon,
        version: "1.10",
        values: { on: "no", list: [1, "1"], text: "a\nb\n" },
        repository: { name: "r", url: "https://charts.example.com" },
      },
    ],
    manifests: [{ name: "site", files: [{ name: "ns.yaml", content: "apiVersion: v1\nkind: Namespace\n" }] }],
    ha: {
      enabled: true,
      virtualIP: "192.0.2.9/24",
      authPass,
      virtualRouterID: 60,
      interface: "eno1",
      unicastPeers: ["192.0.2.3"],
    },
    upgrades: { automatic: "download", schedule: "weekly" },
    disks: [{ ...disk, name: "media", device: "/dev/vdd", mountPoint: "/srv/media" }],
    raid: [
      {
        ...disk,
        name: "data",
        level: 1,
        devices: ["/dev/vdb", "/dev/vdc"],
        spares: [],
        mountPoint: "/var/lib/k0s",
      },
    ],
    luks: [
      { ...disk, name: "vault", device: "/dev/vde", unlock: "tpm2", mountPoint: "/srv/vault" },
      { ...disk, name: "attic", device: "/dev/vdf", unlock: "passphrase", passphrase, mountPoint: "/srv/attic" },
    ],
    wireguard: [
      {
        name: "wg0",
        address: ["10.9.0.1/24"],
        listenPort: 51_820,
        mtu: 1380,
        nodeAddress: true,
        generateKey: false,
        privateKey,
        peers: [
          {
            publicKey: "p",
            presharedKey,
            endpoint: "hub.example.net:51820",
            allowedIPs: ["10.9.0.0/24"],
            persistentKeepalive: 25,
          },
        ],
      },
    ],
    firewall: {
      operators: ["198.51.100.0/24"],
      members: ["192.0.2.0/24"],
      allow: [{ port: 443, protocol: "tcp", from: ["members", "2001:db8::/32"] }],
    },
    k0s: { patch: { spec: { konnectivity: { agentPort: 8232 } } } },
  }),
  makeDocument({ role: "worker", join: { token }, wireguard: [mesh] }),
  makeDocument({
    role: "single",
    volumes: { path: "/var/lib/volumes" },
    network: { podCIDR: "10.1.0.0/16,fd01::/108", serviceCIDR: "10.2.0.0/16,fd02::/112", cni: "kuberouter" },
  }),
];

const addresses = {
  apiAddress: "192.0.2.2",
  peerAddress: "192.0.2.2",
  nodeIp: "192.0.2.2",
  unicastSourceIp: "192.0.2.2",
};

type Renderer = (input: NodeRenderInput) => RenderedNodeConfig;

/** Returns every rendered value, keyed by a path such as `0.files./etc/hosts.mode`. */
function valuesOf(render: Renderer, secrets: Secrets): ReadonlyMap<string, string> {
  const values = new Map<string, string>();
  for (const [at, document] of documents(secrets).entries()) {
    const node = render({ document, hostname: "c1", machineId: "0123456789abcdef", addresses });
    const { files, ...rest } = node;
    for (const [name, value] of Object.entries(rest)) values.set(`${at}.${name}`, canonicalJson(value));
    for (const { path, ...file } of files) {
      for (const [name, value] of Object.entries(file)) values.set(`${at}.files.${path}.${name}`, canonicalJson(value));
    }
  }
  return values;
}

/**
 * Renders twice with different secrets. Returns a fingerprint of the values that match and the paths of those that
 * differ.
 */
function fingerprintOf(render: Renderer): { readonly fingerprint: string; readonly differing: readonly string[] } {
  const [one, two] = [valuesOf(render, secretsOf("one")), valuesOf(render, secretsOf("two"))];
  const paths = [...new Set([...one.keys(), ...two.keys()])].toSorted();
  const agreed = paths.filter((path) => one.get(path) === two.get(path));
  const text = canonicalJson(agreed.map((path) => [path, one.get(path)]));
  return {
    fingerprint: sha256Of(text).slice(0, 16),
    differing: paths.filter((path) => !agreed.includes(path)),
  };
}

test("rendered output matches the fingerprint pinned for this render version", () => {
  const { fingerprint, differing } = fingerprintOf(renderNodeConfig);
  // Rendered output holds no secrets, so nothing may differ.
  expect(differing).toEqual([]);
  expect({ renderVersion: RENDER_VERSION, fingerprint }).toEqual(PINNED);
});

test("the inputs cover every module that renders files", () => {
  const paths = [...valuesOf(renderNodeConfig, secretsOf("one")).keys()].join("\n");
  for (const part of [
    "k0s.yaml",
    "join-token",
    "manifests/site",
    "mdadm.conf.d",
    "crypttab",
    ".mount",
    "50-corium-wg0.netdev",
    ".psk",
    "corium-upgrade.timer",
    "/etc/hosts",
    "firewall.nft",
    "pod-mtu.conf",
  ]) {
    expect(paths).toContain(part);
  }
});

type Files = RenderedNodeConfig["files"];
const onFiles =
  (change: (files: Files) => Files): Renderer =>
  (input) => {
    const node = renderNodeConfig(input);
    return { ...node, files: change(node.files) };
  };

test.each<readonly [string, Renderer]>([
  [
    "a letter of one file",
    onFiles((files) => files.map((file) => ({ ...file, content: file.content.replace("k8s", "K8s") }))),
  ],
  [
    "a trailing newline",
    onFiles((files) => files.map((file, at) => (at === 3 ? { ...file, content: `${file.content}\n` } : file))),
  ],
  ["a mode", onFiles((files) => files.map((file) => ({ ...file, mode: file.mode === 0o640 ? 0o600 : file.mode })))],
  ["an owner", onFiles((files) => files.map(({ path, mode, content }) => ({ path, mode, content })))],
  ["an added file", onFiles((files) => [...files, { path: "/etc/corium/new", mode: 0o644, content: "" }])],
  ["a removed file", onFiles((files) => files.slice(1))],
  ["another path", onFiles((files) => files.map((file) => ({ ...file, path: file.path.replace("50-", "51-") })))],
  [
    "an argument of k0s",
    (input) => ({ ...renderNodeConfig(input), argv: renderNodeConfig(input).argv.map((one) => [...one, "--debug"]) }),
  ],
  ["a unit", (input) => ({ ...renderNodeConfig(input), units: renderNodeConfig(input).units.slice(1) })],
])("the fingerprint detects a change in the renderer: %s", (_what, mutated) => {
  expect(fingerprintOf(mutated).fingerprint).not.toBe(PINNED.fingerprint);
});

test("the check detects a renderer that leaks a secret", () => {
  const leaking: Renderer = (input) => {
    const node = renderNodeConfig(input);
    const content = input.document.ha.authPass ?? "";
    return { ...node, files: [...node.files, { path: "/etc/corium/leak", mode: 0o600, content }] };
  };
  expect(fingerprintOf(leaking).differing).toEqual(["0.files./etc/corium/leak.content"]);
});
