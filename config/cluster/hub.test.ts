import { expect, test } from "bun:test";
import { parse, stringify } from "yaml";
import { fakeMeshPublicKey } from "../../test/support/cluster-files.ts";
import { withHubTunnels } from "./hub.ts";
import { type ParsedClusterFile, parseClusterFile } from "./load.ts";
import { renderMachineDocuments } from "./render.ts";

const PEER = { endpoint: "hub.example.net:51820", publicKey: fakeMeshPublicKey("hub") };
const HUB = { ...PEER, network: "10.200.7.0/24", operators: ["10.200.0.0/24"] };
const MACHINES = [
  { name: "c1", role: "controller", address: "192.168.1.11" },
  { name: "w1", role: "worker", address: "192.168.1.12" },
];

const load = (hub: object, more: object = {}): ParsedClusterFile =>
  parseClusterFile(stringify({ hub: { ...HUB, ...hub }, ...more, machines: MACHINES }), { nowMs: 0 });

const listFindings = (hub: object, more?: object): readonly string[] =>
  load(hub, more).findings.map(({ code, path }) => `${code} ${path}`);

function renderController(controllers: object): Record<string, unknown> {
  const { cluster, findings } = load({}, { controllers });
  if (cluster === undefined) throw new Error(JSON.stringify(findings));
  const withTunnels = withHubTunnels(cluster, new Map([["c1", "10.200.7.11"]]));
  const rendered = renderMachineDocuments(withTunnels, { founder: "c1", machines: new Map() });
  return parse(rendered.ok ? (rendered.value[0]?.text ?? "") : "");
}

test("a machine gets a tunnel that routes only the operators, and no new restriction", () => {
  const peers = [{ ...PEER, allowedIPs: HUB.operators, persistentKeepalive: 25 }];
  expect(renderController({})).toEqual({
    role: "controller",
    node: { name: "c1" },
    firewall: { members: ["192.168.1.11", "192.168.1.12"] },
    wireguard: [{ name: "hub0", address: "10.200.7.11/32", generateKey: true, peers }],
  });
});

const withPeers = (...peers: readonly object[]): object => ({ wireguard: [{ name: "hub0", peers }] });
const GENERATED_PEER = { ...PEER, allowedIPs: HUB.operators, persistentKeepalive: 25 };

test.each([
  { presharedKeyFrom: { file: "/etc/corium/secrets/psk" } },
  { endpoint: "192.0.2.1:51820" },
  { allowedIPs: HUB.operators },
])("%j in the hub's peer keeps its other fields", (fields) => {
  const rendered = renderController(withPeers({ publicKey: PEER.publicKey, ...fields }));
  expect(rendered).toMatchObject(withPeers({ ...GENERATED_PEER, ...fields }));
});

test("another peer joins the hub, and replaces it only if it routes the operators", () => {
  const other = { publicKey: fakeMeshPublicKey("other"), endpoint: "192.0.2.1:51820", allowedIPs: ["10.201.0.0/24"] };
  expect(renderController(withPeers(other))).toMatchObject(withPeers(GENERATED_PEER, other));
  const otherHub = { ...other, allowedIPs: HUB.operators };
  expect(renderController(withPeers(otherHub))).toMatchObject(withPeers(otherHub));
});

test("an empty list of peers keeps a machine off the hub", () => {
  expect(renderController(withPeers())).toMatchObject(withPeers());
});

test("a mistake in the hub's peer is reported where it is written", () => {
  const peer = { publicKey: PEER.publicKey };
  const all = withPeers({ ...peer, presharedKey: "short" });
  expect(listFindings({}, { all })).toEqual(["value all.wireguard[0].peers[0].presharedKey"]);
  const twice = withPeers(peer, { ...peer, allowedIPs: ["10.201.0.0/24"] });
  expect(listFindings({}, { all: twice })).toEqual(["conflict all.wireguard[0].peers[1].publicKey"]);
});

test("a preshared key in the hub block gets a hint to its place", () => {
  expect(load({ presharedKey: "x" }).findings).toMatchObject([{ hint: expect.stringContaining("name: hub0, peers:") }]);
});

test("the restrictions that the file sets let the operators in through the tunnel", () => {
  const lan = "192.168.1.0/24";
  const block = { firewall: { operators: [lan] }, api: { enabled: true, allowFrom: [lan], listen: ["192.168.1.11"] } };
  expect(renderController(block)).toMatchObject({
    firewall: { operators: [lan, "10.200.0.0/24"], members: ["192.168.1.11", "192.168.1.12"] },
    api: { allowFrom: [lan, "10.200.0.0/24"], listen: ["192.168.1.11", "10.200.7.11"] },
  });
});

test.each([
  [{ endpoint: "hub.example.net" }, "value hub.endpoint"],
  [{ publicKey: "abc" }, "value hub.publicKey"],
  [{ network: "fd00::/64" }, "value hub.network"],
  [{ network: "10.200.7.0/31" }, "value hub.network"],
  [{ network: "10.99.7.0/24" }, "conflict hub.network"],
  [{ network: "192.168.1.0/24" }, "conflict hub.network"],
  [{ operators: undefined }, "missing hub.operators"],
  [{ operators: [] }, "value hub.operators"],
  [{ operators: ["0.0.0.0/0"] }, "value hub.operators[0]"],
  [{ operators: ["10.200.0.0/16"] }, "conflict hub.operators[0]"],
  [{ operators: ["10.244.1.0/24"] }, "conflict hub.operators[0]"],
  [{ operators: ["192.168.0.0/16"] }, "conflict hub.operators[0]"],
  [{ endpoint: "10.200.0.1:51820" }, "conflict hub.operators"],
  [{ persistentKeepalive: 0 }, "value hub.persistentKeepalive"],
])("refuses a hub with %j", (hub, finding) => {
  expect(listFindings(hub)).toEqual([finding]);
});

test.each([
  ["privateKey", fakeMeshPublicKey("key")],
  ["nodeAddress", true],
])("refuses %s: %p in the tunnel of all machines", (field, value) => {
  const all = { wireguard: [{ name: "hub0", [field]: value }] };
  expect(listFindings({}, { all })).toEqual([`conflict all.wireguard[0].${field}`]);
});

test("a chosen tunnel address must be in hub.network, and belong to one machine", () => {
  const block = (address: string): object => ({ wireguard: [{ name: "hub0", address }] });
  expect(listFindings({}, { workers: block("10.200.7.5/32") })).toEqual([]);
  expect(listFindings({}, { workers: block("10.200.8.5/32") })).toEqual(["conflict workers.wireguard[0].address"]);
  expect(listFindings({}, { all: block("10.200.7.5/32") })).toEqual([
    "conflict all.wireguard[0].address",
    "shared-address all.wireguard[0].address",
  ]);
});

test("refuses a mesh with the tunnel's name", () => {
  expect(listFindings({}, { mesh: { network: "10.9.0.0/24", interface: "hub0" } })).toEqual([
    "conflict mesh.interface",
  ]);
});
