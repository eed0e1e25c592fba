// budget: 6000 s
/**
 * Two sites with nothing between them but a carrier that lets only WireGuard through; the far one is behind its NAT. A
 * controller at each, a worker at the far one. Each test goes on with what the one before left. k0s is a STAND-IN: it runs
 * no pods, so that the tunnel of a CNI is laid by hand.
 */
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RECENT_MS } from "../../supervisor/status/shared-look.ts";
import { prepareMember, type Member, type Site } from "./harness/cluster.ts";
import { createTestCa, startServer } from "./harness/http.ts";
import { testImage } from "./harness/image.ts";
import { openOperator } from "../../sandbox/qemu/node.ts";
import { openRouter } from "./harness/router.ts";
import { freePort } from "../../sandbox/qemu/vm.ts";

const LONG_MS = 1_800_000;
const SLOW_MS = 180_000;
const HUB = "hub.example.net";
const CARRIER = "203.0.113.7";
const ICMP = 1;

const image = await testImage();
const operator = await openOperator();
const directory = mkdtempSync(join(tmpdir(), "corium-sites-"));
mkdirSync(join(directory, "tokens"));
const authority = await createTestCa();
const tokens = startServer({ directory: join(directory, "tokens"), tls: await authority.server() });
const near: Site = { lanPort: await freePort(), network: "192.168.77" };
const far: Site = { lanPort: await freePort(), network: "10.88.0" };
const router = await openRouter(
  { lanPort: near.lanPort, gateway: `${near.network}.1` },
  { lanPort: far.lanPort, gateway: `${far.network}.1` },
  CARRIER,
);
const members = new Map<number, Member>();
afterAll(async () => {
  await Promise.all([...members.values()].map((member) => member.stop()));
  router.close();
  tokens.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

function wg(argv: readonly string[], input = ""): string {
  const ran = spawnSync("wg", argv, { input, encoding: "utf8" });
  if (ran.status !== 0) throw new Error(`wg ${argv.join(" ")}: ${ran.stderr}`);
  return ran.stdout.trim();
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
const siteOf = (number: number): Site => (number === 11 ? near : far);

/** Whoever is at the far site calls the hub; neighbours there know each other's address. */
function peerOf(number: number, other: number): string {
  const endpoint = number === 11 ? "" : other === 11 ? `${HUB}:51820` : `${far.network}.${other}:51820`;
  const calls = endpoint === "" ? "" : `, endpoint: "${endpoint}", persistentKeepalive: 5`;
  return `      - { publicKey: "${keys.get(other as 11)?.shared}", allowedIPs: [10.9.0.${other}/32]${calls} }`;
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
  .map((other) => peerOf(number, other))
  .join("\n")}
`;
}

const member = (number: number): Member => {
  const found = members.get(number);
  if (found === undefined) throw new Error(`n${number} was not made`);
  return found;
};
const on = (number: number, script: string): Promise<string> => member(number).vm().shell.must(script, SLOW_MS);
/** As the site's own name server would: /etc/hosts is not kept over a boot. */
const nameHub = (number: number, address: string): Promise<string> =>
  on(number, `sed -i '/${HUB}/d' /etc/hosts; echo '${address} ${HUB}' >>/etc/hosts`);

interface Seen {
  readonly state?: string;
  readonly cause?: string;
  readonly endpoint?: string;
}

async function peer(from: number, to: number): Promise<Seen | undefined> {
  const node = await operator.status(`n${from}`);
  return node?.overlay[0]?.peers.find(({ publicKey }) => publicKey === keys.get(to as 11)?.shared);
}

async function peerUntil(from: number, to: number, isRight: (seen: Seen) => boolean): Promise<Seen> {
  let last: Seen | undefined;
  for (const deadline = performance.now() + LONG_MS; performance.now() < deadline; await Bun.sleep(2000)) {
    last = (await peer(from, to)) ?? last;
    if (last !== undefined && isRight(last)) return last;
  }
  throw new Error(`n${from} says of n${to}: ${JSON.stringify(last)}`);
}

test(
  "two controllers and a worker come into service through the overlay alone",
  async () => {
    for (const number of NUMBERS) {
      const options = { name: `n${number}`, number, site: siteOf(number), document: document(number) };
      members.set(number, await prepareMember(image, directory, options));
    }
    await Promise.all(
      NUMBERS.map(async (number) => {
        const each = member(number);
        await each.start();
        await each.ready();
        await on(number, `mkdir -p /etc/corium; cat >/etc/corium/site-ca.pem <<'END'\n${authority.cert}END\n`);
        await operator.enroll(each.vm(), each.name, LONG_MS, each.document);
      }),
    );
    await operator.waitInService("n11", LONG_MS);
    for (const number of [12, 14]) {
      const role = number === 12 ? "controller" : "worker";
      const token = await operator.must(["join-token", "n11", "--role", role, "--expiry", "1h"], SLOW_MS);
      await Bun.write(join(directory, "tokens", `n${number}`), token);
      // The step that names the node writes the file anew and reads it back; the overlay's step comes after it.
      const isNamed = `until grep -qx '127.0.1.1 n${number}' /etc/hosts && ls /etc/systemd/network/*wg0*; do sleep 1; done`;
      await member(number).vm().shell.must(isNamed, LONG_MS);
      await nameHub(number, "192.168.77.11");
      await operator.waitInService(`n${number}`, LONG_MS);
    }
  },
  LONG_MS,
);

test(
  "Kubernetes and etcd know the nodes by their overlay addresses, and nothing else is tried between the sites",
  async () => {
    const listed = await on(11, "k0s kubectl get nodes -o json");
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
    const { members: etcd } = JSON.parse(await on(12, "k0s etcd member-list")) as { readonly members: unknown };
    expect(etcd).toEqual({ n11: "https://10.9.0.11:2380", n12: "https://10.9.0.12:2380" });
    for (const [from, to] of [
      [11, 12],
      [11, 14],
      [12, 11],
      [14, 11],
      [14, 12],
    ] as const)
      expect([from, to, (await peerUntil(from, to, ({ state }) => state === "up")).state]).toEqual([from, to, "up"]);

    // What the nodes say to others than each other (a time server) is no matter of this test, and a peer that is not heard
    // yet may be asked by ping whether its machine is there.
    const own = NUMBERS.map((number) => `${siteOf(number).network}.${number}`);
    const tried = router.refused.filter(
      ({ target, protocol }) => protocol !== ICMP && [...own, CARRIER].includes(target),
    );
    expect(tried).toEqual([]);
    expect(router.passed.some(({ source }) => source === "192.168.77.11")).toBe(true);
    expect(await on(14, "ping -c 1 -W 5 10.9.0.11 >/dev/null && echo through")).toBe("through");
    router.clear();
    expect(await on(14, "ping -c 1 -W 5 192.168.77.11 >/dev/null || echo closed")).toBe("closed");
    expect(router.refused.filter(({ target }) => own.includes(target)).map(({ protocol }) => protocol)).toEqual([ICMP]);
  },
  LONG_MS,
);

test(
  "packets of pods cross between the sites inside the overlay, and the CNI is told to wrap them",
  async () => {
    expect(await on(11, "cat /etc/k0s/k0s.yaml")).toContain("overlay-type");
    router.clear();
    // As kube-router lays it with overlay-type full: IP in IP between the nodes' addresses.
    const tunnel = (number: number, other: number): string => `
      ip netns add pod && ip link add veth-pod type veth peer name eth0 netns pod
      ip addr add 10.244.${number}.1/24 dev veth-pod && ip link set veth-pod up
      ip -n pod addr add 10.244.${number}.2/24 dev eth0 && ip -n pod link set eth0 up
      ip -n pod route add default via 10.244.${number}.1
      ip link add tun-pod type ipip local 10.9.0.${number} remote 10.9.0.${other} && ip link set tun-pod up
      ip route add 10.244.${other}.0/24 dev tun-pod && echo 1 >/proc/sys/net/ipv4/ip_forward`;
    await on(11, tunnel(11, 14));
    await on(14, tunnel(14, 11));
    expect(await on(14, "ip netns exec pod ping -c 3 -W 5 10.244.11.2 >/dev/null && echo through")).toBe("through");
    const isPod = (address: string): boolean => address.startsWith("10.244.");
    const seen = [...router.passed, ...router.refused];
    expect(seen.filter(({ source, target }) => isPod(source) || isPod(target))).toEqual([]);
    expect(router.passed.length).toBeGreaterThan(0);
    for (const number of [11, 14]) await on(number, "ip netns del pod; ip link del tun-pod");
  },
  LONG_MS,
);

test(
  "the far site gets another address: its nodes are found there",
  async () => {
    router.moveFarSite("203.0.113.8");
    for (const number of [12, 14])
      await peerUntil(11, number, (seen) => seen.state === "up" && seen.endpoint?.startsWith("203.0.113.8:") === true);
    expect(await on(14, "ping -c 1 -W 5 10.9.0.11 >/dev/null && echo through")).toBe("through");
  },
  LONG_MS,
);

test(
  "the hub gets another address, and its name leads there: who calls it by name finds it",
  async () => {
    await on(11, "ip addr add 192.168.77.21/24 dev $(ip -o -4 addr | awk '/192.168.77.11/{print $2}')");
    await on(11, "ip addr del 192.168.77.11/24 dev $(ip -o -4 addr | awk '/192.168.77.11/{print $2}')");
    await on(11, "ip route replace default via 192.168.77.1");
    for (const number of [12, 14]) await nameHub(number, "192.168.77.21");
    for (const number of [12, 14])
      await peerUntil(number, 11, (seen) => seen.state === "up" && seen.endpoint === "192.168.77.21:51820");
  },
  LONG_MS,
);

test(
  "nothing gets through any more: status says since when and that this side sends; then it does again",
  async () => {
    router.limit(0);
    const { cause } = await peerUntil(14, 11, ({ state }) => state === "stale");
    expect(cause).toMatch(/^not heard for \d+ min although this node sends to 192\.168\.77\.21:51820/);
    expect((await operator.status("n14"))?.phase).toBe("in-service");
    router.limit(undefined);
    await peerUntil(14, 11, ({ state }) => state === "up");
  },
  LONG_MS,
);

test(
  "a boot where the hub's name leads nowhere: k0s is up; and where the way carries less: status says so",
  async () => {
    router.limit(1200);
    const each = member(14);
    await each.kill();
    // While it is off the carrier forgets whom it called: the hub, which remembers where it was, can't call first.
    router.moveFarSite("203.0.113.9");
    await each.start();
    await each.vm().shell.waitReady(LONG_MS);
    const unresolved = await peerUntil(14, 11, ({ state }) => state === "unresolved");
    expect(unresolved.cause).toBe(`no address is known for '${HUB}'; networkd goes on asking`);
    expect(await on(14, "systemctl is-active k0sworker")).toBe("active");
    await nameHub(14, "192.168.77.21");
    const narrow = await peerUntil(14, 11, ({ state }) => state === "narrow");
    expect(narrow.cause).toContain("packets of 1420 bytes do not get through, small ones do");
    router.limit(undefined);
    await peerUntil(14, 11, ({ state }) => state === "up");
    await operator.waitInService("n14", LONG_MS);
  },
  LONG_MS,
);

test(
  "without its overlay interface k0s is not started, and status names it; with it, it is",
  async () => {
    const each = member(14);
    const kept = "/var/lib/corium/etc/systemd/network";
    // Five minutes otherwise.
    await each.lay("systemd/system/corium-overlay@.service.d/90-test.conf", "[Service]\nEnvironment=CORIUM_WAIT=15\n");
    const moved = await on(14, `cd ${kept} && mkdir -p /var/lib/away && mv -v *wg0.netdev /var/lib/away/ && sync`);
    expect(moved).toContain("wg0.netdev");
    await each.kill();
    await each.start();
    await each.vm().shell.waitReady(LONG_MS);
    await nameHub(14, "192.168.77.21");
    const gone = async () => (await operator.status("n14"))?.overlay[0];
    while ((await gone())?.up !== false) await Bun.sleep(2000);
    // The wait for it runs out, and begins anew.
    await each
      .vm()
      .shell.must("until [ $(systemctl show -P NRestarts corium-overlay@wg0) != 0 ]; do sleep 2; done", LONG_MS);
    expect(await on(14, "systemctl is-active k0sworker || true")).toBe("inactive");
    await Bun.sleep(RECENT_MS);
    const checks = (await operator.status("n14"))?.health.checks;
    const k0s = { name: "k0s", ok: false, message: expect.stringContaining("it is not started without overlay wg0") };
    expect(checks).toContainEqual(k0s);
    await on(14, `cp /var/lib/away/*wg0.netdev ${kept}/ && cp -p /var/lib/away/*wg0.netdev /etc/systemd/network/`);
    await on(14, "chown root:systemd-network /etc/systemd/network/*wg0.netdev && networkctl reload");
    while ((await gone())?.up !== true) await Bun.sleep(2000);
    await on(14, "until [ $(systemctl is-active k0sworker) = active ]; do sleep 2; done");
  },
  LONG_MS,
);
