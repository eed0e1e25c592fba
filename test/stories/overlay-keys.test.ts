/** A hub and two spokes get other keys and other peers. `wg` is a model that knows when two peers can shake hands. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { privateKeyFrom, publicKeyOf } from "../../wireguard/key.ts";
import { privateKeyPath } from "../../wireguard/render.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type Ran, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

setDefaultTimeout(60_000);

const keyOf = (seed: number): string => privateKeyFrom(new Uint8Array(32).fill(seed * 8));
const publicOf = (key: string): string => publicKeyOf(key) ?? "";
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

interface Wire {
  key: string;
  /** By public key: the preshared key, and when it was added. */
  readonly peers: Map<string, { readonly shared: string; readonly atMs: number }>;
}

let operator: FakeHost;
let nodes: Record<Name, StoryNode>;
let wires: Record<Name, Wire>;
let isCut: boolean;

const cctl = (line: string): Promise<Ran> => runCctl(operator, line.split(" "));
const phases = () => NAMES.map((name) => nodes[name].state.operations.list()[0]?.phase);

function hears(own: Wire, publicKey: string): boolean {
  const other = Object.values(wires).find(({ key }) => publicOf(key) === publicKey);
  const [here, there] = [own.peers.get(publicKey), other?.peers.get(publicOf(own.key))];
  return here !== undefined && here.shared === there?.shared && (!isCut || here.atMs === 0);
}
const links = (): boolean[] => [wires.a, wires.b].map((spoke) => hears(spoke, publicOf(wires.hub.key)));

function wg(wire: Wire, machine: FakeHost, [, verb, , what, value = "", ...words]: readonly string[]): string {
  const read = (path = ""): string => machine.text(path)?.trim() ?? "(none)";
  if (verb === "show") {
    const rows = [...wire.peers].map(([key, { shared }]) => ["wg0", key, shared, "(none)", "(none)", 0, 0, 0, "off"]);
    return [["wg0", wire.key, publicOf(wire.key), 51820, "off"], ...rows].map((row) => `${row.join("\t")}\n`).join("");
  }
  if (what === "private-key") wire.key = read(value);
  else if (words[0] === "remove") wire.peers.delete(value);
  else if (!wire.peers.has(value)) {
    wire.peers.set(value, { shared: read(words[0] === "preshared-key" ? words[1] : ""), atMs: 1_000 });
  }
  return "";
}

async function start(name: Name): Promise<StoryNode> {
  const wire = wires[name];
  const peers = () =>
    [...wire.peers].map(([publicKey, { atMs }]) =>
      hears(wire, publicKey)
        ? { publicKey, state: "up" as const, lastHandshake: new Date(atMs).toISOString() }
        : { publicKey, state: "silent" as const },
    );
  const node = await startStoryNode({
    overlay: async () => [{ name: "wg0", up: true, addresses: [], publicKey: publicOf(wire.key), peers: peers() }],
  });
  await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
  const overlay = `{ name: wg0, address: 10.9.0.${NAMES.indexOf(name) + 1}/24, listenPort: 51820, ${OVERLAYS[name]} }`;
  node.bootstrap(`role: single\nnode: { name: ${name} }\nwireguard: [${overlay}]\n`, {
    secretOf: (field) => (field.includes("preshared") ? SHARED : KEYS[name]),
  });
  const { machine } = node;
  machine.put(privateKeyPath("wg0"), `${KEYS[name]}\n`);
  machine.put(KEY_FILE, `${KEYS[name]}\n`);
  machine.put("/etc/corium/secrets/psk", `${SHARED}\n`);
  machine.programs.set("wg", ({ argv }) => wg(wire, machine, argv));
  machine.programs.set("ip", ({ argv }) => (argv.includes("-j") ? "[]" : ""));
  return node;
}

beforeEach(async () => {
  isCut = false;
  const entry = (name: Name, shared = "(none)") => [publicOf(KEYS[name]), { shared, atMs: 0 }] as const;
  wires = {
    hub: { key: KEYS.hub, peers: new Map([entry("a", SHARED), entry("b")]) },
    a: { key: KEYS.a, peers: new Map([entry("hub", SHARED)]) },
    b: { key: KEYS.b, peers: new Map([entry("hub")]) },
  };
  operator = fakeHost({ nowMs: Date.now(), files: { "new.key": `${NEW}\n` } });
  await cctl("pki init");
  nodes = { hub: await start("hub"), a: await start("a"), b: await start("b") };
});
afterEach(() => Promise.all(NAMES.map((name) => nodes[name].close())));

test("the hub makes a new key, which never leaves it, and both spokes get the public half", async () => {
  const ran = await cctl("cluster private-key hub a b --yes");
  expect([ran.status, phases(), links()]).toEqual([0, ["succeeded", "succeeded", "succeeded"], [true, true]]);
  const { key } = wires.hub;
  expect(key).not.toBe(KEYS.hub);
  expect(nodes.hub.machine.text(privateKeyPath("wg0"))).toBe(`${key}\n`);
  expect(nodes.a.state.baseline.get()?.document.text).toContain(publicOf(key));
  expect(Object.keys(nodes.hub.state.baseline.get()?.rendered ?? {})).not.toContain(privateKeyPath("wg0"));
  expect(ran.out + ran.err).not.toContain(key);
});

test.each(["a", "b"] as const)("spoke %s is given a key, in its document or its file", async (name) => {
  const ran = await cctl(`cluster private-key ${name} hub --file new.key --yes`);
  expect([ran.status, wires[name].key, links()]).toEqual([0, NEW, [true, true]]);
  const { machine } = nodes[name];
  expect(machine.text(name === "a" ? "/etc/corium/config.yaml" : KEY_FILE)).toContain(NEW);
  expect(ran.out + ran.err).not.toContain(NEW);
});

test("two nodes get another preshared key, and the third notices nothing", async () => {
  const ran = await cctl("cluster preshared-key hub a --file new.key --yes");
  expect([ran.status, links(), phases()]).toEqual([0, [true, true], ["succeeded", "succeeded", undefined]]);
  expect([...wires.hub.peers.values()]).toEqual([
    { shared: "(none)", atMs: 0 },
    { shared: NEW, atMs: 1_000 },
  ]);
  expect(nodes.a.machine.text("/etc/corium/secrets/psk")).toBe(`${NEW}\n`);
  expect(ran.out + ran.err).not.toContain(NEW);
});

test("without a handshake all go back, the key that the hub had made too", async () => {
  isCut = true;
  const ran = await cctl("cluster private-key hub a b --yes");
  expect(ran.err).toContain("has had no handshake with the new key");
  isCut = false;
  expect([ran.status, phases(), links()]).toEqual([1, ["cancelled", "cancelled", "cancelled"], [true, true]]);
  expect([wires.hub.key, nodes.hub.machine.text(privateKeyPath("wg0"))]).toEqual([KEYS.hub, `${KEYS.hub}\n`]);
});

test.each([
  ["private-key hub a", "are not named, and would lose it"],
  ["private-key a b --file new.key", "has no peer with the key"],
  ["private-key hub a b --file new.key", "makes its key itself"],
  ["private-key a hub", "--file FILE is needed"],
  ["preshared-key hub b --file new.key", "no secret that the node is given and uses"],
])("%s changes nothing", async (line, said) => {
  expect((await cctl(`cluster ${line} --yes`)).err).toContain(said);
  expect(phases()).toEqual([undefined, undefined, undefined]);
});

test("a changed key file is a difference, which has to be confirmed", async () => {
  await cctl("apply b --secret wg=new.key --yes");
  operator.put("b.yaml", nodes.b.state.baseline.get()?.document.text ?? "");
  expect((await cctl("diff b --file b.yaml")).status).toBe(5);
  const unconfirmed = await cctl("apply b --file b.yaml --yes");
  expect([unconfirmed.status, wires.b.key]).toEqual([0, KEYS.b]);
  expect(unconfirmed.out).toContain("an apply with --confirm-within 2m takes it");
  await cctl("apply b --file b.yaml --confirm-within 2m --yes");
  expect([(await cctl("confirm b")).status, wires.b.key]).toEqual([0, NEW]);
  expect((await cctl("diff b --file b.yaml")).status).toBe(0);
});

test("the preshared key of one peer was written into the file that another peer has too", async () => {
  const from = ", presharedKeyFrom: { file: /etc/corium/secrets/psk }";
  const overlay = `{ name: wg0, address: 10.9.0.1/24, generateKey: true, peers: [${peer("a", from)}, ${peer("b", from)}] }`;
  nodes.hub.bootstrap(`role: single\nnode: { name: hub }\nwireguard: [${overlay}]\n`, { secretOf: () => SHARED });
  const ran = await cctl("cluster preshared-key hub a --file new.key --yes");
  expect(ran.err).toContain("is also the source of wireguard[wg0].peers[1].presharedKeyFrom");
  expect(phases()).toEqual([undefined, undefined, undefined]);
});

describe("cctl peer", () => {
  const SHIP = publicOf(NEW);
  const ADD = `peer add hub a --key ${SHIP} --allowed-ip 10.9.0.9/32 --keepalive 25 --yes`;
  const textOf = (name: Name): string => nodes[name].state.baseline.get()?.document.text ?? "";

  test("a peer comes, moves and goes on two nodes, and the others keep their sessions", async () => {
    const [text, sessions] = [textOf("hub"), [...wires.hub.peers]];
    const added = await cctl(ADD);
    expect([added.status, wires.hub.peers.has(SHIP), wires.a.peers.has(SHIP)]).toEqual([0, true, true]);
    expect(added.out).toContain(`peer ${SHIP} is added`);
    expect(nodes.hub.state.events.last().at(-1)?.kind).toBe("cluster-changed");
    expect((await cctl(ADD)).out).toMatch(/^hub .*unchanged.*\na .*unchanged.*\n$/);
    expect((await cctl(`peer endpoint hub a --key ${SHIP} --endpoint 203.0.113.9:51820 --yes`)).status).toBe(0);
    expect(nodes.a.machine.calls.join("\n")).toContain("endpoint 203.0.113.9:51820");
    expect((await cctl(`peer remove hub a --key ${SHIP} --yes`)).status).toBe(0);
    expect([[...wires.hub.peers], links()]).toEqual([sessions, [true, true]]);
    operator.put("hub.yaml", text);
    expect((await cctl("diff hub --file hub.yaml")).status).toBe(0);
  });

  test("the second node fails, and the first loses the peer again", async () => {
    const { machine } = nodes.a;
    machine.programs.set("wg", ({ argv }) =>
      argv.includes(SHIP) ? { exitCode: 1, stderr: "Invalid argument" } : wg(wires.a, machine, argv),
    );
    expect([(await cctl(ADD)).status, phases()]).toEqual([1, ["cancelled", "rolled-back", undefined]]);
    expect([wires.hub.peers.has(SHIP), links()]).toEqual([false, [true, true]]);
  });

  test("the first peer of a node that has none", async () => {
    expect((await cctl(`peer remove b --key ${publicOf(KEYS.hub)} --yes`)).err).not.toContain("cctl:");
    expect([(await cctl(ADD.replace("hub a", "b"))).status, [...wires.b.peers.keys()]]).toEqual([0, [SHIP]]);
  });

  test.each([
    [`add hub --key ${SHIP}`, "--allowed-ip"],
    [`add hub --key ${SHIP} --allowed-ip 10.9.0.9/32 --keepalive soon`, "persistentKeepalive"],
    [`add hub --key ${publicOf(KEYS.a)} --allowed-ip 10.9.0.9/32`, "has that peer already"],
    ["add hub --key ship --allowed-ip 10.9.0.9/32", "--key takes"],
    [`endpoint hub --key ${SHIP} --endpoint 203.0.113.9:1`, "has no peer with the key"],
    [`endpoint hub --key ${publicOf(KEYS.a)} --endpoint nowhere`, "endpoint"],
    [`remove hub --key ${SHIP}`, "has no peer with the key"],
    [`remove hub --key ${publicOf(KEYS.a)} --overlay wg1`, "--overlay names one of wg0"],
  ])("%s changes nothing", async (line, said) => {
    expect((await cctl(`peer ${line} --yes`)).err).toContain(said);
    expect(phases()).toEqual([undefined, undefined, undefined]);
  });
});
