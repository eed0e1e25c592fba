/**
 * A LAN for network boot tests: a bridge and its hosts, each in a network namespace of its own. Nothing connects it to
 * the network of the machine that runs the tests.
 */
import { mkdtempSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runProgramOrThrow, startBackgroundProcess } from "../../sandbox/container/process.ts";
import { until } from "../../sandbox/until.ts";

export const LAN_ROUTER_ADDRESS = "192.0.2.1";
export const LAN_LAPTOP_ADDRESS = "192.0.2.2";

const DHCPD_CONFIG = `authoritative;
subnet 192.0.2.0 netmask 255.255.255.0 {
  range 192.0.2.150 192.0.2.199;
  option routers ${LAN_ROUTER_ADDRESS};
  option ntp-servers ${LAN_ROUTER_ADDRESS};
}
`;

/** An argv prefix that runs a command in a network namespace. */
export type NamespacePrefix = readonly string[];

export interface TestLan {
  /** A temporary directory that is removed with the LAN. */
  readonly directory: string;
  /** The operator's computer, whose eth0 has LAN_LAPTOP_ADDRESS. */
  readonly laptop: NamespacePrefix;
  /** Adds a host whose eth0 is on the LAN. */
  addHost(address: string, mac?: string): Promise<NamespacePrefix>;
  /** Adds a port for a VM, and returns it as the VM's `tap` option. */
  addTap(): Promise<{ readonly enter: NamespacePrefix; readonly name: string }>;
  /** Starts an ordinary DHCP server that knows nothing of network boot, and an NTP server. Reservations are by MAC. */
  startRouter(reservations?: Readonly<Record<string, string>>): Promise<void>;
  /** Replaces the router with one for 198.51.100.0/24, where the laptop then has its only address. */
  replaceRouter(reservations: Readonly<Record<string, string>>): Promise<void>;
  /** Starts a router with ISC dhcpd instead, and returns the path of its lease file. */
  startIscRouter(): Promise<string>;
  close(): Promise<void>;
}

const listDnsmasqArguments = (prefix: string, reservations: Readonly<Record<string, string>>): readonly string[] => [
  "dnsmasq",
  "--no-daemon",
  "--conf-file=/dev/null",
  "--log-facility=-",
  "--port=0",
  "--leasefile-ro",
  "--no-ping",
  `--dhcp-range=${prefix}.150,${prefix}.199`,
  "--dhcp-option=option:ntp-server,0.0.0.0",
  ...Object.entries(reservations).map(([mac, address]) => `--dhcp-host=${mac},${address}`),
];

export const runIpCommands = (enter: NamespacePrefix, commands: readonly string[]): Promise<string> =>
  runProgramOrThrow([...enter, "ip", "-batch", "-"], undefined, `${commands.join("\n")}\n`);

export async function createTestLan(): Promise<TestLan> {
  const directory = mkdtempSync(join(tmpdir(), "corium-lan-"));
  const children: Bun.Subprocess[] = [];
  const start = (argv: readonly string[]): number => {
    const child = startBackgroundProcess(argv, join(directory, "lan.log"), false);
    children.push(child);
    return child.pid;
  };
  const createNamespace = async (): Promise<{ readonly pid: number; readonly enter: NamespacePrefix }> => {
    const pid = start(["unshare", "--net", "sleep", "infinity"]);
    const path = `/proc/${pid}/ns/net`;
    // Until unshare has run, this path still names the host's namespace.
    await until("a new network namespace", async () => readlinkSync(path) !== readlinkSync("/proc/self/ns/net"));
    return { pid, enter: ["nsenter", `--net=${path}`] };
  };
  const bridge = (await createNamespace()).enter;
  await runIpCommands(bridge, ["link add br0 up type bridge"]);
  let ports = 0;
  let routerAddress = LAN_ROUTER_ADDRESS;
  let router: NamespacePrefix | undefined;
  const addHost: TestLan["addHost"] = async (address, mac) => {
    const { pid, enter } = await createNamespace();
    const port = `port${(ports += 1)}`;
    await runIpCommands(bridge, [
      `link add ${port} type veth peer eth0 netns ${pid}`,
      `link set ${port} master br0 up`,
    ]);
    await runIpCommands(enter, [
      "link set lo up",
      `link set eth0 ${mac === undefined ? "" : `address ${mac}`} up`,
      `address add ${address}/24 dev eth0`,
      `route add default via ${routerAddress}`,
    ]);
    await until("the link", async () => (await runIpCommands(enter, ["link show eth0"])).includes("state UP"));
    return enter;
  };
  const startRouterWith = async (dhcpServer: readonly string[]): Promise<void> => {
    router = await addHost(routerAddress);
    start([...router, ...dhcpServer]);
    const ntpServer = JSON.stringify(join(import.meta.dir, "../../sandbox/qemu/ntp-server.ts"));
    start([...router, process.execPath, "-e", `(await import(${ntpServer})).startNtpServer("${routerAddress}")`]);
  };
  const laptop = await addHost(LAN_LAPTOP_ADDRESS);
  return {
    directory,
    laptop,
    addHost,
    addTap: async () => {
      const name = `port${(ports += 1)}`;
      await runIpCommands(bridge, [`tuntap add ${name} mode tap`, `link set ${name} master br0 up`]);
      return { enter: bridge, name };
    },
    startRouter: (reservations = {}) => startRouterWith(listDnsmasqArguments("192.0.2", reservations)),
    replaceRouter: async (reservations) => {
      if (router === undefined) throw new Error("the LAN has no router to replace");
      await runIpCommands(router, ["link delete eth0"]);
      routerAddress = "198.51.100.1";
      await runIpCommands(laptop, [
        `address delete ${LAN_LAPTOP_ADDRESS}/24 dev eth0`,
        "address add 198.51.100.2/24 dev eth0",
        `route replace default via ${routerAddress}`,
      ]);
      await startRouterWith(listDnsmasqArguments("198.51.100", reservations));
    },
    startIscRouter: async () => {
      const [config, leases] = [join(directory, "dhcpd.conf"), join(directory, "dhcpd.leases")];
      writeFileSync(config, DHCPD_CONFIG);
      writeFileSync(leases, "");
      await startRouterWith(["dhcpd", "-4", "-d", "--no-pid", "-cf", config, "-lf", leases, "eth0"]);
      return leases;
    },
    close: async () => {
      for (const child of children) child.kill("SIGKILL");
      await Promise.all(children.map((child) => child.exited));
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
