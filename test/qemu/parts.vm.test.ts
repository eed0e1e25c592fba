// budget: 2400 s
/**
 * Tests changing peers and sysctls in service, with the kernel's WireGuard, networkd and the daemon's sandbox. One VM
 * boots twice, and its peers are network namespaces inside it. Each test continues from the previous one.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { wireguardPrivateKeyFromBytes, deriveWireguardPublicKey } from "../../wireguard/key.ts";
import { seededBytes } from "../support/seed.ts";
import { getTestImage } from "./harness/image.ts";
import { waitForK0s } from "./harness/k0s-after-boot.ts";
import { openSingleVmNode } from "./harness/one-node.ts";

setDefaultTimeout(1_200_000);
const SLOW_MS = 300_000;

const newKey = (): string => wireguardPrivateKeyFromBytes(seededBytes(32));
const publicOf = (key: string): string => deriveWireguardPublicKey(key) ?? "";
const [ownKey, steadyKey, guestKey, presharedKey] = [newKey(), newKey(), newKey(), newKey()];
const STEADY = { publicKey: publicOf(steadyKey), endpoint: "127.0.0.1:51822", allowedIPs: ["10.9.0.2/32"] };
/** This peer's subnet is outside the overlay's own network, so it is reachable only through a route. */
const GUEST = { publicKey: publicOf(guestKey), endpoint: "127.0.0.1:51823", allowedIPs: ["10.8.0.0/24"], presharedKey };
const MOVED = { ...GUEST, endpoint: "127.0.0.1:51824" };

const documentWith = (peers: readonly object[], sysctls: object): string => `role: single
node: { name: node1, sysctls: ${JSON.stringify(sysctls)} }
api: { enabled: true }
wireguard:
  - { name: wg0, address: 10.9.0.1/24, listenPort: 51820, privateKey: "${ownKey}", peers: ${JSON.stringify(peers)} }
`;

const node = await openSingleVmNode(await getTestImage(), { name: "parts" });
afterAll(() => node.close());
const run = (script: string): Promise<string> => node.shell.must(script, SLOW_MS);
const cctl = (verb: string, ...args: readonly string[]): Promise<string> =>
  node.operator.must([verb, "node1", ...args], SLOW_MS);
const apply = (peers: readonly object[], sysctls: object, within = "1h"): Promise<string> =>
  cctl("apply", "--file", node.file("next.yaml", documentWith(peers, sysctls)), "--yes", "--confirm-within", within);

/**
 * A WireGuard interface that is moved to another namespace leaves its socket behind, so the node reaches it on
 * 127.0.0.1.
 */
const startPeer = (name: string, key: string, port: number, address: string): Promise<string> =>
  run(`set -e
umask 077
echo ${key} >/run/${name}.key
echo ${presharedKey} >/run/shared.key
ip netns add ${name}
ip link add ${name} type wireguard
wg set ${name} private-key /run/${name}.key listen-port ${port} peer ${publicOf(ownKey)} allowed-ips 10.9.0.1/32 ${key === guestKey ? "preshared-key /run/shared.key" : ""}
ip link set ${name} netns ${name}
ip -n ${name} address add ${address}/15 dev ${name}
ip -n ${name} link set ${name} up`);

const DIAGNOSTICS =
  "wg; ip route; ls -lR /etc/systemd/network; journalctl -b -n 40 --no-pager -u corium-apid -u systemd-networkd";
const expectReachable = (address: string): Promise<string> =>
  run(`ping -c1 -w60 ${address} || { ${DIAGNOSTICS}; false; }`);

/** `sysctls` holds the expected vm.swappiness and vm.vfs_cache_pressure. The kernel's defaults are 60 and 100. */
async function expectNode(peers: readonly (typeof STEADY)[], sysctls: string): Promise<void> {
  const found = {
    endpoints: await run("wg show wg0 endpoints | cut -f2 | sort"),
    hasGuestRoute: (await run("ip route show dev wg0")).includes("10.8.0.0/24"),
    owners: await run("cd /var/lib/corium/etc/systemd/network && stat -c '%a %G' *.netdev corium-keys/* | sort -u"),
    sysctls: await run("echo $(cat /proc/sys/vm/swappiness /proc/sys/vm/vfs_cache_pressure)"),
  };
  expect(found, await run(DIAGNOSTICS)).toEqual({
    endpoints: peers.map(({ endpoint }) => endpoint).join("\n"),
    hasGuestRoute: peers.length > 1,
    owners: "640 systemd-network",
    sysctls,
  });
}

async function expectRolledBack(): Promise<void> {
  const finished = await node.until("the apply is over", async () => {
    const last = (await node.operations()).find(({ kind }) => kind === "apply");
    return last?.failureReason !== undefined && last;
  });
  expect(finished).toMatchObject({ phase: "rolled-back", failureReason: expect.stringContaining("not confirmed") });
}

test("the first boot sets the peers and the sysctls", async () => {
  await node.switchOn(documentWith([STEADY], { "vm.swappiness": 10 }));
  await startPeer("steady", steadyKey, 51822, "10.9.0.2");
  await startPeer("guest", guestKey, 51823, "10.8.0.1");
  await expectReachable("10.9.0.2");
  await run("systemd-run -u steady-ping -p KillSignal=SIGINT -p StandardOutput=file:/run/ping ping -n -i0.1 10.9.0.2");
  await expectNode([STEADY], "10 100");
});

test("a peer is added and given a new endpoint; a sysctl changes", async () => {
  await apply([STEADY, GUEST], { "vm.swappiness": 20 });
  await cctl("confirm");
  await expectReachable("10.8.0.1");
  await run("ip netns exec guest wg set guest listen-port 51824");
  await apply([STEADY, MOVED], { "vm.swappiness": 20 });
  await cctl("confirm");
  await expectNode([STEADY, MOVED], "20 100");
  await expectReachable("10.8.0.1");
});

test("an unconfirmed change is rolled back, and the other peer loses no packet", async () => {
  await apply([STEADY], { "vm.vfs_cache_pressure": 50 }, "10s");
  await expectRolledBack();
  await expectNode([STEADY, MOVED], "20 100");
  await expectReachable("10.8.0.1");
  await expectReachable("10.9.0.2");
  const sequenceLines = await run(
    "systemctl stop steady-ping; grep -o 'icmp_seq=[0-9]* ttl' /run/ping | tr -dc '0-9\\n' | sort -n",
  );
  const sequenceNumbers = sequenceLines.split("\n").map(Number);
  expect(sequenceNumbers).toEqual(sequenceNumbers.map((_, at) => at + 1));
});

test("after a power loss, confirmed changes remain and the unconfirmed one is gone", async () => {
  // The sysctls are left unchanged, so that the persistent file restores them and not the rollback.
  await apply([STEADY], { "vm.swappiness": 20 });
  await expectNode([STEADY], "20 100");
  await node.cut();
  await node.switchOn();
  await waitForK0s(node);
  await expectRolledBack();
  await run("/usr/lib/corium/wait-overlay wg0");
  await startPeer("guest", guestKey, 51824, "10.8.0.1");
  await expectReachable("10.8.0.1");
  await expectNode([STEADY, MOVED], "20 100");
});

test("removing them after that boot leaves no route and restores the sysctl's default", async () => {
  await apply([STEADY], {});
  await cctl("confirm");
  await expectNode([STEADY], "60 100");
  const diff = await node.operator.cctl(["diff", "node1", "--output", "json"], SLOW_MS);
  expect(JSON.parse(diff.stdout)).toMatchObject({ state: "in-sync" });
});
