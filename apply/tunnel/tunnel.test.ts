/** Tests adding, removing and recreating tunnels on a node in service. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import type { ApplyAnswer } from "../../api/wire.ts";
import { KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import {
  createTunnelTestNode,
  formatSiteDocument,
  HUB_PEER,
  TUNNEL,
  TUNNEL_KEY,
} from "../../test/support/tunnel-node.ts";
import { deriveWireguardPublicKey } from "../../wireguard/key.ts";
import { overlayPrivateKeyPath, WIREGUARD_KEY_DIRECTORY } from "../../wireguard/render.ts";
import { handleApplyRequest } from "../service/serve.ts";
import { confirmOrCancelApply } from "../waiting.ts";
import { parseClusterPeerAddresses } from "./parse.ts";

setDefaultTimeout(60_000);
afterEach(cleanUpApplyTestNodes);

const KEY_PATH = overlayPrivateKeyPath("hub0");
const withTunnel = (fields: object = {}): object => ({ wireguard: [{ ...TUNNEL, ...fields }] });
const withPeer = (fields: object): object => withTunnel({ peers: [{ ...HUB_PEER, ...fields }] });
const refusedWith = (reason: string, text: string): object => ({
  body: { reason, error: expect.stringContaining(text) },
});

function nodeWith(fields: object) {
  const node = createTunnelTestNode(fields);
  const dependencies = { ...node.dependencies, holdFor: () => new Promise<void>(() => undefined) };
  const post = (next: object, more: object = {}) =>
    handleApplyRequest(dependencies, {
      text: formatSiteDocument(next),
      requester: { kind: "local" },
      acknowledgesPatch: false,
      isDryRun: false,
      mode: { kind: "tunnel" },
      confirmWithinMs: 60_000,
      ...more,
    });
  const apply = async (next: object, more: object = {}): Promise<ApplyAnswer> => {
    const outcome = await post(next, more);
    if (outcome.kind === "refused") throw new Error(JSON.stringify(outcome.body));
    return outcome.answer;
  };
  const decide = ({ operation = "" }: ApplyAnswer, word: "confirm" | "take-back") =>
    confirmOrCancelApply(dependencies, operation, { word, decidedBy: { connection: 2, isFromNewCa: false } });
  return { ...node, post, apply, decide };
}

test("a plain apply refuses a change of tunnels, and names the flag", async () => {
  for (const [before, after] of [
    [{}, withTunnel()],
    [withTunnel(), {}],
    [withTunnel(), withTunnel({ mtu: 1280 })],
  ] as const) {
    const { post } = nodeWith(before);
    expect(await post(after, { mode: { kind: "plain" } })).toMatchObject({
      body: { reason: "immutable", refused: { fields: [{ hint: expect.stringContaining("--tunnel") }] } },
    });
    expect(await post(after, { confirmWithinMs: undefined })).toMatchObject({ body: { reason: "needs-confirmation" } });
  }
});

test("adds a tunnel with a key that stays on the node, although the hub's name does not resolve", async () => {
  const { apply, decide, fake, network } = nodeWith({});
  expect((await apply(withTunnel(), { isDryRun: true })).tunnels).toEqual([{ name: "hub0", action: "add" }]);
  expect(fake.paths("/etc/systemd/network")).toEqual([]);
  const answer = await apply(withTunnel());
  await decide(answer, "confirm");
  const key = fake.text(KEY_PATH)?.trim() ?? "";
  expect(answer).toMatchObject({ restarted: [], tunnels: [{ publicKey: deriveWireguardPublicKey(key) }] });
  expect(JSON.stringify([answer, fake.calls])).not.toContain(key);
  expect(fake.node(KEY_PATH)).toMatchObject({ mode: 0o640, owner: "root:systemd-network" });
  expect(fake.node(WIREGUARD_KEY_DIRECTORY.path)).toMatchObject({ mode: 0o750 });
  expect(network.addressesOf("hub0")).toEqual([TUNNEL.address]);
  expect((await apply(withTunnel())).status).toBe("unchanged");
});

test("a key from the document is written, removed, and never shown", async () => {
  const { apply, decide, fake } = nodeWith({});
  const added = await apply(withTunnel({ generateKey: false, privateKey: TUNNEL_KEY.trim() }));
  await decide(added, "confirm");
  expect(fake.text(KEY_PATH)).toBe(TUNNEL_KEY);
  expect(JSON.stringify([added, await apply({})])).not.toContain(TUNNEL_KEY.trim());
  expect(fake.text(KEY_PATH)).toBeUndefined();
});

test("a tunnel that does not come up is rolled back at once", async () => {
  const { post, fake, network } = nodeWith({});
  network.unplugged = ["hub0"];
  expect(await post(withTunnel())).toMatchObject(refusedWith("rolled-back", "hub0 did not come up"));
  expect([network.devices.has("hub0"), fake.paths("/etc/systemd/network")]).toEqual([false, []]);
});

test("a removal that is rolled back restores the interface with the same key", async () => {
  const { apply, decide, fake, network } = nodeWith(withTunnel());
  const answer = await apply({});
  expect([network.devices.has("hub0"), fake.text(KEY_PATH)]).toEqual([false, undefined]);
  await decide(answer, "take-back");
  expect([network.devices.has("hub0"), fake.text(KEY_PATH)]).toEqual([true, TUNNEL_KEY]);
  expect(fake.node(KEY_PATH)).toMatchObject({ mode: 0o640, owner: "root:systemd-network" });
});

test("a removal stops the unit that waits for the interface, and clears its failed state", async () => {
  const { apply, fake } = nodeWith(withTunnel());
  await apply({});
  expect(fake.calls.filter((call) => call.includes("corium-overlay@hub0"))).toEqual([
    expect.stringContaining("stop"),
    expect.stringMatching(/reset-?failed/i),
  ]);
});

test("a new MTU recreates the interface with the same key, and so does its rollback", async () => {
  const { apply, decide, fake, network } = nodeWith(withTunnel());
  const answer = await apply(withTunnel({ mtu: 1280 }));
  expect(network.devices.get("hub0")).toContain("MTUBytes=1280");
  expect(fake.text(KEY_PATH)).toBe(TUNNEL_KEY);
  await decide(answer, "take-back");
  expect(network.devices.get("hub0")).not.toContain("MTUBytes");
});

test("the flag does not cover an interface that the document gives to Kubernetes", async () => {
  const endpoint = { cluster: { endpoint: "10.200.7.1" } };
  for (const [before, after] of [
    [{}, withTunnel({ nodeAddress: true })],
    [withTunnel({ nodeAddress: true }), {}],
    [withTunnel(), withTunnel({ nodeAddress: true })],
    [{ ...endpoint, ...withTunnel() }, endpoint],
  ] as const)
    expect(await nodeWith(before).post(after)).toMatchObject(refusedWith("immutable", "requires a reset"));
});

test("refuses to remove an interface that Kubernetes uses, or if that cannot be checked", async () => {
  const { post, fake } = nodeWith(withTunnel());
  fake.programs.set("ss", () => ({ exitCode: 1 }));
  expect(await post({})).toMatchObject(refusedWith("network", "failed to list the node's connections"));
  fake.programs.set("ss", () => "ESTAB 0 0 10.200.7.1:40000 10.200.0.5:2380\n");
  expect(await post({})).toMatchObject(refusedWith("tunnel-conflict", "Kubernetes uses 10.200.0.5"));
  fake.programs.set("ss", () => "");
  const cluster = { server: "https://10.200.0.6:6443", "certificate-authority": "ca" };
  const user = { "client-certificate": "crt", "client-key": "key" };
  fake.put(KUBELET_KUBECONFIG_PATH, JSON.stringify({ clusters: [{ cluster }], users: [{ user }] }));
  expect(await post({})).toMatchObject(refusedWith("tunnel-conflict", "Kubernetes uses 10.200.0.6"));
});

test("an operator's kubectl does not count as a machine of the cluster", async () => {
  const output = await Bun.file(`${import.meta.dir}/testdata/ss.txt`).text();
  expect(parseClusterPeerAddresses(output).toSorted()).toEqual([
    "10.200.7.1",
    "10.200.7.1",
    "10.200.7.2",
    "fd07::1",
    "fd07::2",
  ]);
});

test.each([
  ["already exists", withTunnel({ name: "eno2" })],
  ["would route 192.0.2.50/24", withTunnel({ address: "192.0.2.77/24" })],
  ["would route 10.244.0.0/16", withPeer({ allowedIPs: ["10.244.3.0/24"] })],
])("refuses a tunnel that conflicts with the node's network: %s", async (text, fields) => {
  expect(await nodeWith({}).post(fields)).toMatchObject(refusedWith("tunnel-conflict", text));
});

test("refuses a tunnel whose address k0s could take as the node's", async () => {
  const { post, network } = nodeWith({});
  network.lease = undefined;
  expect(await post(withTunnel())).toMatchObject(refusedWith("tunnel-conflict", "cctl cluster move"));
});

test("the plan says if the firewall blocks a new tunnel", async () => {
  const plan = async (operators: readonly string[]): Promise<string> =>
    (await nodeWith({}).apply({ ...withTunnel(), firewall: { operators } }, { isDryRun: true })).consequences.join(
      "\n",
    );
  expect(await plan(["192.0.2.0/24"])).toContain("you cannot connect through tunnel hub0, because firewall.operators");
  expect(await plan(["10.200.0.2"])).not.toContain("cannot connect");
});

test.each<[string, object, object?]>([
  ["CONNECTION: it removes the tunnel", { wireguard: [] }],
  ["CONNECTION: it removes the address", withTunnel({ address: "10.200.7.2/32" })],
  ["CONNECTION: your address 10.200.0.2 is no longer routed", withPeer({ allowedIPs: ["10.200.0.1/32"] })],
  ["CONNECTION: the peer does not have", {}, { rotate: { "wireguard[hub0].privateKey": null } }],
  ["CONNECTION: firewall does not allow 10.200.0.2", { firewall: { operators: ["192.0.2.0/24"] } }],
  ["CONNECTION: api.allowFrom does not allow 10.200.0.2", { api: { enabled: true, allowFrom: ["192.0.2.0/24"] } }],
  ["CONNECTION: api.listen does not allow 10.200.7.1", { api: { enabled: true, listen: ["192.0.2.50"] } }],
  ["CONNECTION: wireguard[hub0].hub does not allow", withTunnel({ hub: { operators: ["10.200.0.9"] } })],
  ["later: it changes peer", withPeer({ persistentKeepalive: 0 })],
  ["later: it changes dns", { dns: { servers: ["192.0.2.53"] } }],
  ["", { firewall: { operators: ["10.200.0.0/24"] } }],
  ["", withPeer({ allowedIPs: ["10.200.0.0/23"] })],
])("only a caller in the tunnel is warned of a cut: %s", async (...[text, fields, more]) => {
  const { apply } = nodeWith(withTunnel());
  const warningsFor = async (address: string, calledAt: string): Promise<readonly string[]> => {
    const plan = await apply(
      { ...withTunnel(), ...fields },
      { isDryRun: true, caller: { address, calledAt }, ...more },
    );
    return plan.consequences.filter((line) => line.startsWith("you are connected through tunnel hub0"));
  };
  expect(await warningsFor("10.200.0.2", "10.200.7.1")).toEqual(text === "" ? [] : [expect.stringContaining(text)]);
  expect(await warningsFor("192.0.2.2", "192.0.2.50")).toEqual([]);
});
