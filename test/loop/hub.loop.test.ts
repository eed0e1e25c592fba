// needs: nft, ping, wireguard-go, wg
/** Sends packets through a hub's rendered rules, with the real nft and WireGuard. Every host is a network namespace. */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { renderFirewall } from "../../render/firewall/render.ts";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";
import { findReachable } from "../firewall/probe.ts";
import { startWireguard, type WireguardHost } from "../firewall/wireguard-host.ts";
import { createTestLan, LAN_LAPTOP_ADDRESS, runIpCommands, type TestLan } from "../netboot/lan.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";

setDefaultTimeout(300_000);

const NEEDS = ["network namespaces", "nft", "ping", "wireguard-go", "wg"];
const [HUB, OPERATOR, SHOP, SHIP] = [11, 12, 13, 14] as const;
const addressesOf = (host: number): readonly string[] => [`10.200.0.${host}`, `fd07::${host}`];
const cidrsOf = (host: number): readonly string[] => [`10.200.0.${host}/24`, `fd07::${host}/64`];
const targetsOf = (...numbers: readonly number[]): readonly string[] =>
  numbers.flatMap(addressesOf).map((address) => `tcp ${address} 7443`);

const FROM_OPERATOR = targetsOf(HUB, SHOP, SHIP);
const FROM_SHOP = [...targetsOf(HUB, OPERATOR, SHIP), `tcp ${LAN_LAPTOP_ADDRESS} 22`];
const FROM_HUB_LAN = [`tcp 10.200.0.${SHOP} 7443`];

let lan: TestLan;
let hosts: Readonly<Record<"hub" | "operator" | "shop" | "ship", WireguardHost>>;

const addHost = async (host: number): Promise<WireguardHost> =>
  startWireguard(lan, await lan.addHost(`192.0.2.${host}`), cidrsOf(host));

async function pingHub({ enter }: WireguardHost): Promise<void> {
  for (const address of addressesOf(HUB)) await runProgramOrThrow([...enter, "ping", "-c1", "-w60", address]);
}

async function addPeer(hub: WireguardHost, host: number): Promise<WireguardHost> {
  const peer = await addHost(host);
  await hub.setPeer(peer.publicKey, "allowed-ips", addressesOf(host).join(","));
  await peer.setPeer(hub.publicKey, "allowed-ips", "0.0.0.0/0,::/0", "endpoint", `192.0.2.${HUB}:51820`);
  await runIpCommands(peer.enter, [`route add ${LAN_LAPTOP_ADDRESS} dev ${peer.name}`]);
  await pingHub(peer);
  return peer;
}

beforeAll(async () => {
  if (!NEEDS.every(isPrerequisiteMet)) return;
  lan = await createTestLan();
  const hub = await addHost(HUB);
  await runProgramOrThrow([...hub.enter, "sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"]);
  await runIpCommands(lan.laptop, [`route add 10.200.0.0/24 via 192.0.2.${HUB}`]);
  hosts = {
    hub,
    operator: await addPeer(hub, OPERATOR),
    shop: await addPeer(hub, SHOP),
    ship: await addPeer(hub, SHIP),
  };
});

afterAll(async () => {
  if (!NEEDS.every(isPrerequisiteMet)) return;
  await Promise.all(Object.values(hosts).map((host) => host.stop()));
  await lan.close();
});

async function loadRulesAndProbe(fields: object): Promise<object> {
  const { hub, operator, shop } = hosts;
  const wireguard = [{ name: hub.name, address: cidrsOf(HUB), listenPort: 51820, generateKey: true, ...fields }];
  const { document } = parseDocument(JSON.stringify({ role: "single", wireguard }), {
    nowMs: NOW_MS_FOR_APPLIED_DOCUMENT,
  });
  if (document === undefined) throw new Error("invalid document");
  await runProgramOrThrow([...hub.enter, "nft", "-f", "-"], undefined, renderFirewall(document)[0]?.content);
  const [fromShop, fromHubLan] = await Promise.all([
    findReachable(shop.enter, FROM_SHOP),
    findReachable(lan.laptop, FROM_HUB_LAN),
  ]);
  return { fromOperator: await findReachable(operator.enter, FROM_OPERATOR), fromShop, fromHubLan };
}

testNeeding(NEEDS, "without a hub block, everything is forwarded", async () => {
  expect(await loadRulesAndProbe({})).toEqual({
    fromOperator: FROM_OPERATOR,
    fromShop: FROM_SHOP,
    fromHubLan: FROM_HUB_LAN,
  });
});

testNeeding(NEEDS, "a hub passes operators to sites, and a site can only ping the hub", async () => {
  const reached = await loadRulesAndProbe({ hub: { operators: addressesOf(OPERATOR) } });
  expect(reached).toEqual({ fromOperator: FROM_OPERATOR, fromShop: [], fromHubLan: [] });
  await pingHub(hosts.shop);
});
