// budget: 5400 s
// needs: wg
/**
 * Tests a cluster across two sites whose carrier passes only WireGuard, with the far site behind NAT. Each site has a
 * controller, and the far one also has a worker. The simulator runs no pods, so the test sets up the CNI's tunnel by
 * hand. Each test continues from the previous one.
 */
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { STATUS_CACHE_MAX_AGE_MS } from "../../supervisor/status/snapshot-cache.ts";
import { prepareVmClusterMember, type VmClusterMember, type VmClusterLan } from "./harness/cluster.ts";
import { createTestCa, startTestHttpServer } from "./harness/http.ts";
import { getTestImage } from "./harness/image.ts";
import { createTestCctlUser, areAllChecksRead } from "../../sandbox/qemu/node.ts";
import { openSiteRouter } from "./harness/router.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";

const LONG_MS = 1_800_000;
const SLOW_MS = 400_000;
const WAIT = { limitMs: 900_000, everyMs: 5000 };
const HUB = "hub.example.net";
const CARRIER = "203.0.113.7";
const ICMP = 1;

const image = await getTestImage();
const operator = await createTestCctlUser();
const directory = mkdtempSync(join(tmpdir(), "corium-sites-"));
mkdirSync(join(directory, "tokens"));
const authority = await createTestCa();
const tokens = startTestHttpServer({ directory: join(directory, "tokens"), tls: await authority.server() });
const near: VmClusterLan = { lanPort: await findFreePort(), network: "192.168.77" };
const far: VmClusterLan = { lanPort: await findFreePort(), network: "10.88.0" };
const router = await openSiteRouter(
  { lanPort: near.lanPort, gateway: `${near.network}.1` },
  { lanPort: far.lanPort, gateway: `${far.network}.1` },
  CARRIER,
);
const members = new Map<number, VmClusterMember>();
afterAll(async () => {
  await Promise.all([...members.values()].map((member) => member.stop()));
  router.close();
  tokens.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

function wg(argv: readonly string[], input = ""): string {
  const result = spawnSync("wg", argv, { input, encoding: "utf8" });
  if (result.status !== 0) throw new Error(`wg ${argv.join(" ")}: ${result.stderr}`);
  return result.stdout.trim();
}
const NUMBERS = [11, 12, 14] as const;
const keys = new Map(
  NUMBERS.map((number) => {
    const secret = wg(["genkey"]);
    return [number, { secret, shared: wg(["pubkey"], secret) }] as const;
  }),
);
const roles = new Map<number, string>([
  [11, "controller+worker"],
  [12, "controller"],
  [14, "worker"],
]);
const siteOf = (number: number): VmClusterLan => (number === 11 ? near : far);

/** Nodes at the far site connect to the hub by name, and to each other by address. */
function renderPeer(number: number, other: number): string {
  const endpoint = number === 11 ? "" : other === 11 ? `${HUB}:51820` : `${far.network}.${other}:51820`;
  const endpointFields = endpoint === "" ? "" : `, endpoint: "${endpoint}", persistentKeepalive: 5`;
  return `      - { publicKey: "${keys.get(other as 11)?.shared}", allowedIPs: [10.9.0.${other}/32]${endpointFields} }`;
}

function document(number: number): string {
  const join = number === 11 ? "" : `join: { tokenFrom: { url: "${tokens.url}/n${number}", waitFor: 1h } }\n`;
  return `role: ${roles.get(number)}
cluster: { name: fleet, endpoint: 10.9.0.11 }
node: { name: n${number} }
api: { enabled: true }
${join}wireguard:
  - name: wg0
    address: 10.9.0.${number}/24
    listenPort: 51820
    nodeAddress: true
    privateKey: "${keys.get(number as 11)?.secret}"
    peers:
${NUMBERS.filter((other) => other !== number)
  .map((other) => renderPeer(number, other))
  .join("\n")}
`;
}

const member = (number: number): VmClusterMember => {
  const found = members.get(number);
  if (found === undefined) throw new Error(`n${number} was not made`);
  return found;
};
const runOn = (number: number, script: string): Promise<string> => member(number).vm().shell.must(script, SLOW_MS);
/** Stands in for the site's DNS server. /etc/hosts does not persist, so this must be repeated after each boot. */
const setHubAddress = (number: number, address: string): Promise<string> =>
  runOn(number, `sed -i '/${HUB}/d' /etc/hosts; echo '${address} ${HUB}' >>/etc/hosts`);

const waitForWorkerService = (): Promise<string> =>
  runOn(14, "until systemctl -q is-active k0sworker; do sleep 3; done");

/** Returns a status that has all of its parts. A busy machine responds late, or leaves some out. */
const readFullStatus = (name: string) =>
  until(
    `the full status of ${name}`,
    async () => {
      const node = await operator.status(name);
      return node !== undefined && areAllChecksRead(node) ? node : undefined;
    },
    WAIT,
  );

interface PeerStatus {
  readonly state?: string;
  readonly cause?: string;
  readonly endpoint?: string;
}

async function peer(from: number, to: number): Promise<PeerStatus | undefined> {
  const node = await operator.status(`n${from}`);
  return node?.overlay[0]?.peers.find(({ publicKey }) => publicKey === keys.get(to as 11)?.shared);
}

async function waitForPeer(from: number, to: number, predicate: (seen: PeerStatus) => boolean): Promise<PeerStatus> {
  let last: PeerStatus | undefined;
  for (const deadline = performance.now() + WAIT.limitMs; performance.now() < deadline; await Bun.sleep(WAIT.everyMs)) {
    last = (await peer(from, to)) ?? last;
    if (last !== undefined && predicate(last)) return last;
  }
  throw new Error(`n${from} says of n${to}: ${JSON.stringify(last)}`);
}

test(
  "two controllers and a worker come into service through the overlay alone",
  async () => {
    for (const number of NUMBERS) {
      const options = { name: `n${number}`, number, site: siteOf(number), document: document(number) };
      members.set(number, await prepareVmClusterMember(image, directory, options));
    }
    await Promise.all(
      NUMBERS.map(async (number) => {
        const each = member(number);
        await each.start();
        await each.ready();
        await runOn(number, `mkdir -p /etc/corium; cat >/etc/corium/site-ca.pem <<'END'\n${authority.cert}END\n`);
        await operator.enroll(each.vm(), each.name, LONG_MS, each.document);
      }),
    );
    await operator.waitInService("n11", LONG_MS);
    for (const number of [12, 14]) {
      const role = number === 12 ? "controller" : "worker";
      const token = await operator.must(["join-token", "n11", "--role", role, "--expiry", "1h"], SLOW_MS);
      await Bun.write(join(directory, "tokens", `n${number}`), token);
      // The hostname step rewrites /etc/hosts and reads it back, so this waits for the overlay step, which comes after
      // it.
      const isNamed = `until grep -qx '127.0.1.1 n${number}' /etc/hosts && ls /etc/systemd/network/*wg0*; do sleep 3; done`;
      await member(number).vm().shell.must(isNamed, LONG_MS);
      await setHubAddress(number, "192.168.77.11");
      await operator.waitInService(`n${number}`, LONG_MS);
    }
  },
  2 * LONG_MS,
);

test(
  "Kubernetes and etcd know the nodes by their overlay addresses, and nothing else is tried between the sites",
  async () => {
    const listed = await runOn(11, "k0s kubectl get nodes -o json");
    const nodes = JSON.parse(listed) as {
      readonly items: readonly {
        readonly metadata: { readonly name: string };
        readonly status: { readonly addresses: readonly { readonly type: string; readonly address: string }[] };
      }[];
    };
    expect(
      nodes.items.map(({ metadata, status }) => [
        metadata.name,
        status.addresses.find(({ type }) => type === "InternalIP")?.address,
      ]),
    ).toEqual([
      ["n11", "10.9.0.11"],
      ["n14", "10.9.0.14"],
    ]);
    const { members: etcd } = JSON.parse(await runOn(12, "k0s etcd member-list")) as { readonly members: unknown };
    expect(etcd).toEqual({ n11: "https://10.9.0.11:2380", n12: "https://10.9.0.12:2380" });
    for (const [from, to] of [
      [11, 12],
      [11, 14],
      [12, 11],
      [14, 11],
      [14, 12],
    ] as const)
      expect([from, to, (await waitForPeer(from, to, ({ state }) => state === "up")).state]).toEqual([from, to, "up"]);

    // Traffic to other hosts, such as an NTP server, is irrelevant here. ICMP is allowed, because a node may ping a
    // silent peer to see whether its machine is up.
    const own = NUMBERS.map((number) => `${siteOf(number).network}.${number}`);
    const unexpected = router.refused.filter(
      ({ target, protocol }) => protocol !== ICMP && [...own, CARRIER].includes(target),
    );
    expect(unexpected).toEqual([]);
    expect(router.passed.some(({ source }) => source === "192.168.77.11")).toBe(true);
    expect(await runOn(14, "ping -c 1 -W 5 10.9.0.11 >/dev/null && echo through")).toBe("through");
    router.clear();
    expect(await runOn(14, "ping -c 1 -W 5 192.168.77.11 >/dev/null || echo closed")).toBe("closed");
    expect(router.refused.filter(({ target }) => own.includes(target)).map(({ protocol }) => protocol)).toEqual([ICMP]);
  },
  LONG_MS,
);

test(
  "a neighbor that adds a route does not reach a node's overlay address, which stays reachable through the tunnel",
  async () => {
    // n14 sends from its LAN address over the LAN, as a machine that is not a peer would.
    const route = `10.9.0.12/32 via ${far.network}.12 table 99`;
    const rule = `from ${far.network}.14 to 10.9.0.12 table 99`;
    const ping = (from: string): Promise<string> =>
      runOn(14, `ping -c 2 -W 5 -I ${from} 10.9.0.12 >/dev/null && echo through || echo closed`);
    await runOn(14, `ip route add ${route} && ip rule add ${rule}`);
    expect([await ping(`${far.network}.14`), await ping("10.9.0.14")]).toEqual(["closed", "through"]);
    // The same packet arrives without the rules, so it is the rules that stop it.
    await runOn(12, "nft delete table inet corium");
    expect(await ping(`${far.network}.14`)).toBe("through");
    await operator.must(["restart", "n12", "corium-firewall", "--yes"], SLOW_MS);
    expect(await ping(`${far.network}.14`)).toBe("closed");
    expect((await readFullStatus("n12")).firewall).toEqual({ enabled: true, state: "loaded" });
    await runOn(14, `ip rule del ${rule} && ip route del ${route}`);
  },
  LONG_MS,
);

test(
  "pod traffic crosses between the sites inside the overlay, and the CNI is configured to encapsulate it",
  async () => {
    expect(await runOn(11, "cat /etc/k0s/k0s.yaml")).toContain("overlay-type");
    router.clear();
    // Builds the tunnel as kube-router does with overlay-type full: IP in IP between the nodes' addresses.
    const tunnel = (number: number, other: number): string => `
      ip netns add pod && ip link add veth-pod type veth peer name eth0 netns pod
      ip addr add 10.244.${number}.1/24 dev veth-pod && ip link set veth-pod up
      ip -n pod addr add 10.244.${number}.2/24 dev eth0 && ip -n pod link set eth0 up
      ip -n pod route add default via 10.244.${number}.1
      ip link add tun-pod type ipip local 10.9.0.${number} remote 10.9.0.${other} && ip link set tun-pod up
      ip route add 10.244.${other}.0/24 dev tun-pod && echo 1 >/proc/sys/net/ipv4/ip_forward`;
    await runOn(11, tunnel(11, 14));
    await runOn(14, tunnel(14, 11));
    expect(await runOn(14, "ip netns exec pod ping -c 3 -W 5 10.244.11.2 >/dev/null && echo through")).toBe("through");
    const isPod = (address: string): boolean => address.startsWith("10.244.");
    const seen = [...router.passed, ...router.refused];
    expect(seen.filter(({ source, target }) => isPod(source) || isPod(target))).toEqual([]);
    expect(router.passed.length).toBeGreaterThan(0);
    for (const number of [11, 14]) await runOn(number, "ip netns del pod; ip link del tun-pod");
  },
  LONG_MS,
);

test(
  "the hub finds the far site's nodes after their public address changes",
  async () => {
    router.moveFarSite("203.0.113.8");
    for (const number of [12, 14])
      await waitForPeer(
        11,
        number,
        (seen) => seen.state === "up" && seen.endpoint?.startsWith("203.0.113.8:") === true,
      );
    expect(await runOn(14, "ping -c 1 -W 5 10.9.0.11 >/dev/null && echo through")).toBe("through");
  },
  LONG_MS,
);

test(
  "peers that reach the hub by name find it after its address changes",
  async () => {
    await runOn(11, "ip addr add 192.168.77.21/24 dev $(ip -o -4 addr | awk '/192.168.77.11/{print $2}')");
    await runOn(11, "ip addr del 192.168.77.11/24 dev $(ip -o -4 addr | awk '/192.168.77.11/{print $2}')");
    await runOn(11, "ip route replace default via 192.168.77.1");
    for (const number of [12, 14]) await setHubAddress(number, "192.168.77.21");
    for (const number of [12, 14])
      await waitForPeer(number, 11, (seen) => seen.state === "up" && seen.endpoint === "192.168.77.21:51820");
  },
  LONG_MS,
);

test(
  "status reports how long a blocked peer has been silent, and the peer recovers when traffic resumes",
  async () => {
    router.limit(0);
    const { cause } = await waitForPeer(14, 11, ({ state }) => state === "stale");
    expect(cause).toMatch(/^no handshake for \d+ min although this node is sending to 192\.168\.77\.21:51820/);
    expect((await until("the status of n14", () => operator.status("n14"), WAIT)).phase).toBe("in-service");
    router.limit(undefined);
    await waitForPeer(14, 11, ({ state }) => state === "up");
  },
  LONG_MS,
);

test(
  "k0s starts although the hub's name does not resolve, and status reports that and a too small MTU",
  async () => {
    router.limit(1200);
    const each = member(14);
    await each.kill();
    // The carrier drops its NAT mappings while the node is off, so the hub cannot reach the node's old endpoint first.
    router.moveFarSite("203.0.113.9");
    await each.start();
    await each.vm().shell.waitReady(LONG_MS);
    const unresolved = await waitForPeer(14, 11, ({ state }) => state === "unresolved");
    expect(unresolved.cause).toBe(`cannot resolve '${HUB}'; networkd keeps retrying`);
    await waitForWorkerService();
    await setHubAddress(14, "192.168.77.21");
    const narrow = await waitForPeer(14, 11, ({ state }) => state === "narrow");
    expect(narrow.cause).toContain("small packets reach the peer, but packets of 1420 bytes do not");
    router.limit(undefined);
    await waitForPeer(14, 11, ({ state }) => state === "up");
    await operator.waitInService("n14", LONG_MS);
  },
  LONG_MS,
);

test(
  "k0s does not start until its overlay interface exists, and status names the interface",
  async () => {
    const each = member(14);
    const kept = "/var/lib/corium/etc/systemd/network";
    // Shortens the wait for the overlay from its default of five minutes.
    await each.lay("systemd/system/corium-overlay@.service.d/90-test.conf", "[Service]\nEnvironment=CORIUM_WAIT=15\n");
    const moved = await runOn(14, `cd ${kept} && mkdir -p /var/lib/away && mv -v *wg0.netdev /var/lib/away/ && sync`);
    expect(moved).toContain("wg0.netdev");
    await each.kill();
    await each.start();
    await each.vm().shell.waitReady(LONG_MS);
    await setHubAddress(14, "192.168.77.21");
    const readOverlay = async () => (await operator.status("n14"))?.overlay[0];
    await until("the overlay is reported as down", async () => (await readOverlay())?.up === false, WAIT);
    // The wait for the overlay times out and starts again.
    await each
      .vm()
      .shell.must("until [ $(systemctl show -P NRestarts corium-overlay@wg0) != 0 ]; do sleep 2; done", LONG_MS);
    expect(await runOn(14, "systemctl is-active k0sworker || true")).toBe("inactive");
    await Bun.sleep(STATUS_CACHE_MAX_AGE_MS);
    const { checks } = (await readFullStatus("n14")).health;
    const k0s = { name: "k0s", ok: false, message: expect.stringContaining("it cannot start without overlay wg0") };
    expect(checks).toContainEqual(expect.objectContaining(k0s));
    await runOn(14, `cp /var/lib/away/*wg0.netdev ${kept}/ && cp -p /var/lib/away/*wg0.netdev /etc/systemd/network/`);
    await runOn(14, "chown root:systemd-network /etc/systemd/network/*wg0.netdev && networkctl reload");
    await until("the overlay is reported as up", async () => (await readOverlay())?.up, WAIT);
    await waitForWorkerService();
  },
  LONG_MS,
);
