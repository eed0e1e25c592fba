/**
 * Tests changing the keys and peers of a hub and two spokes. A fake `wg` models when two peers can complete a
 * handshake.
 */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { wireguardPrivateKeyFromBytes, deriveWireguardPublicKey } from "../../wireguard/key.ts";
import { overlayPrivateKeyPath } from "../../wireguard/render.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

setDefaultTimeout(60_000);

const keyOf = (seed: number): string => wireguardPrivateKeyFromBytes(new Uint8Array(32).fill(seed * 8));
const publicOf = (key: string): string => deriveWireguardPublicKey(key) ?? "";
const KEYS = { hub: keyOf(1), a: keyOf(2), b: keyOf(3) };
const [SHARED, NEW] = [keyOf(4), keyOf(5)];
const KEY_FILE = "/etc/corium/secrets/wg";
type Name = keyof typeof KEYS;
const NAMES = ["hub", "a", "b"] as const;

const peer = (name: Name, more = ""): string =>
  `{ publicKey: "${publicOf(KEYS[name])}", allowedIPs: [10.9.0.${NAMES.indexOf(name) + 1}/32]${more} }`;
const OVERLAYS: Record<Name, string> = {
  hub: `generateKey: true, peers: [${peer("b")}, ${peer("a", `, presharedKey: "${SHARED}"`)}]`,
  a: `privateKey: "${KEYS.a}", peers: [${peer("hub", ", presharedKeyFrom: { file: /etc/corium/secrets/psk }")}]`,
  b: `privateKeyFrom: { file: ${KEY_FILE} }, peers: [${peer("hub")}]`,
};

interface FakeInterface {
  key: string;
  /** Each peer's preshared key and the time it was added, keyed by public key. */
  readonly peers: Map<string, { readonly shared: string; readonly atMs: number }>;
}

let operator: FakeHost;
let nodes: Record<Name, StoryNode>;
let interfaces: Record<Name, FakeInterface>;
let blocksNewHandshakes: boolean;

const cctl = (line: string): Promise<CctlResult> => runCctl(operator, line.split(" "));
const phases = () => NAMES.map((name) => nodes[name].state.operations.list()[0]?.phase);

function hasHandshake(own: FakeInterface, publicKey: string): boolean {
  const other = Object.values(interfaces).find(({ key }) => publicOf(key) === publicKey);
  const [here, there] = [own.peers.get(publicKey), other?.peers.get(publicOf(own.key))];
  return here !== undefined && here.shared === there?.shared && (!blocksNewHandshakes || here.atMs === 0);
}
const links = (): boolean[] =>
  [interfaces.a, interfaces.b].map((spoke) => hasHandshake(spoke, publicOf(interfaces.hub.key)));

function wg(
  iface: FakeInterface,
  machine: FakeHost,
  [, verb, , what, value = "", ...words]: readonly string[],
): string {
  const read = (path = ""): string => machine.text(path)?.trim() ?? "(none)";
  if (verb === "show") {
    const rows = [...iface.peers].map(([key, { shared }]) => ["wg0", key, shared, "(none)", "(none)", 0, 0, 0, "off"]);
    return [["wg0", iface.key, publicOf(iface.key), 51820, "off"], ...rows]
      .map((row) => `${row.join("\t")}\n`)
      .join("");
  }
  if (what === "private-key") iface.key = read(value);
  else if (words[0] === "remove") iface.peers.delete(value);
  else if (!iface.peers.has(value)) {
    iface.peers.set(value, { shared: read(words[0] === "preshared-key" ? words[1] : ""), atMs: 1_000 });
  }
  return "";
}

async function startNode(name: Name): Promise<StoryNode> {
  const iface = interfaces[name];
  const peers = () =>
    [...iface.peers].map(([publicKey, { atMs }]) =>
      hasHandshake(iface, publicKey)
        ? { publicKey, state: "up" as const, lastHandshake: new Date(atMs).toISOString() }
        : { publicKey, state: "silent" as const },
    );
  const node = await startStoryNode({
    overlay: async () => [{ name: "wg0", up: true, addresses: [], publicKey: publicOf(iface.key), peers: peers() }],
  });
  await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
  const overlay = `{ name: wg0, address: 10.9.0.${NAMES.indexOf(name) + 1}/24, listenPort: 51820, ${OVERLAYS[name]} }`;
  node.bootstrap(`role: single\nnode: { name: ${name} }\nwireguard: [${overlay}]\n`, {
    secretOf: (field) => (field.includes("preshared") ? SHARED : KEYS[name]),
  });
  const { machine } = node;
  machine.put(overlayPrivateKeyPath("wg0"), `${KEYS[name]}\n`);
  machine.put(KEY_FILE, `${KEYS[name]}\n`);
  machine.put("/etc/corium/secrets/psk", `${SHARED}\n`);
  machine.programs.set("wg", ({ argv }) => wg(iface, machine, argv));
  machine.programs.set("ip", ({ argv }) => (argv.includes("-j") ? "[]" : ""));
  return node;
}

beforeEach(async () => {
  blocksNewHandshakes = false;
  const entry = (name: Name, shared = "(none)") => [publicOf(KEYS[name]), { shared, atMs: 0 }] as const;
  interfaces = {
    hub: { key: KEYS.hub, peers: new Map([entry("a", SHARED), entry("b")]) },
    a: { key: KEYS.a, peers: new Map([entry("hub", SHARED)]) },
    b: { key: KEYS.b, peers: new Map([entry("hub")]) },
  };
  operator = fakeHost({ nowMs: Date.now(), files: { "new.key": `${NEW}\n` } });
  await cctl("pki init");
  nodes = { hub: await startNode("hub"), a: await startNode("a"), b: await startNode("b") };
});
afterEach(() => Promise.all(NAMES.map((name) => nodes[name].close())));

test("the hub generates a new key that never leaves it, and both spokes get the public key", async () => {
  const result = await cctl("peer private-key hub a b --yes");
  expect([result.status, phases(), links()]).toEqual([0, ["succeeded", "succeeded", "succeeded"], [true, true]]);
  const { key } = interfaces.hub;
  expect(key).not.toBe(KEYS.hub);
  expect(nodes.hub.machine.text(overlayPrivateKeyPath("wg0"))).toBe(`${key}\n`);
  expect(nodes.a.state.baseline.get()?.document.text).toContain(publicOf(key));
  expect(Object.keys(nodes.hub.state.baseline.get()?.rendered ?? {})).not.toContain(overlayPrivateKeyPath("wg0"));
  expect(result.out + result.err).not.toContain(key);
});

test.each(["a", "b"] as const)("spoke %s gets the supplied key, in its document or its key file", async (name) => {
  const result = await cctl(`peer private-key ${name} hub --file new.key --yes`);
  expect([result.status, interfaces[name].key, links()]).toEqual([0, NEW, [true, true]]);
  const { machine } = nodes[name];
  expect(machine.text(name === "a" ? "/etc/corium/config.yaml" : KEY_FILE)).toContain(NEW);
  expect(result.out + result.err).not.toContain(NEW);
});

test("rotates the preshared key of two nodes without affecting the third", async () => {
  const result = await cctl("peer preshared-key hub a --file new.key --yes");
  expect([result.status, links(), phases()]).toEqual([0, [true, true], ["succeeded", "succeeded", undefined]]);
  expect([...interfaces.hub.peers.values()]).toEqual([
    { shared: "(none)", atMs: 0 },
    { shared: NEW, atMs: 1_000 },
  ]);
  expect(nodes.a.machine.text("/etc/corium/secrets/psk")).toBe(`${NEW}\n`);
  expect(result.out + result.err).not.toContain(NEW);
});

test("without a handshake all nodes roll back, including the hub's generated key", async () => {
  blocksNewHandshakes = true;
  const result = await cctl("peer private-key hub a b --yes");
  expect(result.err).toContain("did not complete a WireGuard handshake with the new key");
  blocksNewHandshakes = false;
  expect([result.status, phases(), links()]).toEqual([1, ["cancelled", "cancelled", "cancelled"], [true, true]]);
  expect([interfaces.hub.key, nodes.hub.machine.text(overlayPrivateKeyPath("wg0"))]).toEqual([
    KEYS.hub,
    `${KEYS.hub}\n`,
  ]);
});

test.each([
  ["private-key hub a", "are not listed and would lose their connection to it"],
  ["private-key a b --file new.key", "has no peer with the key"],
  ["private-key hub a b --file new.key", "generates its own key"],
  ["private-key a hub", "--file FILE is required"],
  ["preshared-key hub b --file new.key", "not a supplied secret that the node uses"],
])("%s changes nothing", async (line, message) => {
  expect((await cctl(`peer ${line} --yes`)).err).toContain(message);
  expect(phases()).toEqual([undefined, undefined, undefined]);
});

test("a changed key file shows as a difference and is applied only with confirmation", async () => {
  await cctl("apply b --secret wg=new.key --yes");
  operator.put("b.yaml", nodes.b.state.baseline.get()?.document.text ?? "");
  expect((await cctl("diff b --file b.yaml")).status).toBe(5);
  const unconfirmed = await cctl("apply b --file b.yaml --yes");
  expect([unconfirmed.status, interfaces.b.key]).toEqual([0, KEYS.b]);
  expect(unconfirmed.out).toContain("to use the new key, apply with --confirm-within 2m");
  await cctl("apply b --file b.yaml --confirm-within 2m --yes");
  expect([(await cctl("confirm b")).status, interfaces.b.key]).toEqual([0, NEW]);
  expect((await cctl("diff b --file b.yaml")).status).toBe(0);
});

test("refuses to rotate a preshared key whose file another peer also uses", async () => {
  const from = ", presharedKeyFrom: { file: /etc/corium/secrets/psk }";
  const overlay = `{ name: wg0, address: 10.9.0.1/24, generateKey: true, peers: [${peer("a", from)}, ${peer("b", from)}] }`;
  nodes.hub.bootstrap(`role: single\nnode: { name: hub }\nwireguard: [${overlay}]\n`, { secretOf: () => SHARED });
  const result = await cctl("peer preshared-key hub a --file new.key --yes");
  expect(result.err).toContain("is also the source of wireguard[wg0].peers[1].presharedKeyFrom");
  expect(phases()).toEqual([undefined, undefined, undefined]);
});

describe("cctl peer", () => {
  const SHIP = publicOf(NEW);
  const ADD = `peer add hub a --key ${SHIP} --allowed-ip 10.9.0.9/32 --keepalive 25 --yes`;
  const textOf = (name: Name): string => nodes[name].state.baseline.get()?.document.text ?? "";

  test("adds, moves and removes a peer on two nodes while other peers keep their sessions", async () => {
    const [text, sessions] = [textOf("hub"), [...interfaces.hub.peers]];
    const added = await cctl(ADD);
    expect([added.status, interfaces.hub.peers.has(SHIP), interfaces.a.peers.has(SHIP)]).toEqual([0, true, true]);
    expect(added.out).toContain(`peer ${SHIP} is added`);
    expect(nodes.hub.state.events.last().at(-1)?.kind).toBe("cluster-changed");
    expect((await cctl(ADD)).out).toMatch(/^hub .*unchanged.*\na .*unchanged.*\n$/);
    expect((await cctl(`peer endpoint hub a --key ${SHIP} --endpoint 203.0.113.9:51820 --yes`)).status).toBe(0);
    expect(nodes.a.machine.calls.join("\n")).toContain("endpoint 203.0.113.9:51820");
    expect((await cctl(`peer remove hub a --key ${SHIP} --yes`)).status).toBe(0);
    expect([[...interfaces.hub.peers], links()]).toEqual([sessions, [true, true]]);
    operator.put("hub.yaml", text);
    expect((await cctl("diff hub --file hub.yaml")).status).toBe(0);
  });

  test("removes the peer from the first node again when the second node fails", async () => {
    const { machine } = nodes.a;
    machine.programs.set("wg", ({ argv }) =>
      argv.includes(SHIP) ? { exitCode: 1, stderr: "Invalid argument" } : wg(interfaces.a, machine, argv),
    );
    expect([(await cctl(ADD)).status, phases()]).toEqual([1, ["cancelled", "rolled-back", undefined]]);
    expect([interfaces.hub.peers.has(SHIP), links()]).toEqual([false, [true, true]]);
  });

  test("adds the first peer to a node that has none", async () => {
    expect((await cctl(`peer remove b --key ${publicOf(KEYS.hub)} --yes`)).err).not.toContain("cctl:");
    expect([(await cctl(ADD.replace("hub a", "b"))).status, [...interfaces.b.peers.keys()]]).toEqual([0, [SHIP]]);
  });

  test.each([
    [`add hub --key ${SHIP}`, "--allowed-ip"],
    [`add hub --key ${SHIP} --allowed-ip 10.9.0.9/32 --keepalive soon`, "persistentKeepalive"],
    [`add hub --key ${publicOf(KEYS.a)} --allowed-ip 10.9.0.9/32`, "the peer already exists on hub"],
    ["add hub --key ship --allowed-ip 10.9.0.9/32", "--key must be"],
    [`endpoint hub --key ${SHIP} --endpoint 203.0.113.9:1`, "has no peer with the key"],
    [`endpoint hub --key ${publicOf(KEYS.a)} --endpoint nowhere`, "endpoint"],
    [`remove hub --key ${SHIP}`, "has no peer with the key"],
    [
      `remove hub --key ${publicOf(KEYS.a)} --overlay wg1`,
      /--overlay must name one of the overlays on hub \(\S+\): wg0/,
    ],
  ])("%s changes nothing", async (line, message) => {
    expect((await cctl(`peer ${line} --yes`)).err).toMatch(message);
    expect(phases()).toEqual([undefined, undefined, undefined]);
  });
});
