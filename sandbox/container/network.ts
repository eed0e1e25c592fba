/**
 * The lab's bridges and their DHCP server, in a network namespace of their own. slirp4netns connects the site's bridge to
 * the host in user space, so the host gets no interface, route or firewall rule. The addresses are those of QEMU's user
 * network: nodes reach the host's loopback at 10.0.2.2.
 */
import { existsSync, mkdtempSync, readlinkSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { QEMU_HOST_ADDRESS } from "../qemu/options.ts";
import { connectUnix } from "../qemu/serial.ts";
import { findFreePort } from "../qemu/vm.ts";
import { until } from "../until.ts";
import { type DhcpServer, startDhcpServer } from "./dhcp.ts";
import { runProgramOrThrow, startBackgroundProcess } from "./process.ts";
import { LAB_SEGMENTS, type LabSegment, NEW_ROUTER_SEGMENT } from "./traits.ts";

export const BRIDGE_NAME = LAB_SEGMENTS.site.bridge;
export const CONTAINER_LAB_GATEWAY_ADDRESS = QEMU_HOST_ADDRESS;
/** libslirp derives the MAC addresses of the gateway and the DNS server from their IP addresses. */
const UPLINK_MACS = ["52:55:0a:00:02:02", "52:55:0a:00:02:03"];

/** The second rule silences the DHCP server of slirp4netns, which has no option for that and would refuse our leases. */
const BRIDGE_RULES = `table bridge lab {
  set blocked { type ether_addr . inet_service; }
  chain prerouting {
    type filter hook prerouting priority 0;
    meta l4proto { tcp, udp } ether saddr . th dport @blocked drop
    iifname "uplink" udp sport 67 drop
  }
}
`;

/** Returns the address 10.0.2.NUMBER. Nodes use the numbers 10 to 99; higher ones are free for virtual IPs. */
export const formatTestNetworkIp = (number: number): string => `${LAB_SEGMENTS.site.prefix}.${number}`;

export interface BridgeNetwork {
  /** An argv prefix that runs a command in the bridge's network namespace, where it has the address 10.0.2.1. */
  readonly enter: readonly string[];
  /** The processes that keep the network alive. */
  readonly pids: readonly number[];
  /** The directory that holds the control socket of slirp4netns, and the DHCP reservations. */
  readonly sockets: string;
  readonly reserve: DhcpServer["reserve"];
  /** Returns the subnet that the site's bridge has now. */
  getSiteSegment(): LabSegment;
  /**
   * Gives the site another router with another subnet, in which cctl then has its only address. Nothing routes the old
   * subnet, and the host is out of reach. A running node keeps its lease until its port loses the carrier.
   */
  readonly replaceRouter: () => Promise<void>;
  /** Undoes `replaceRouter`. */
  readonly restoreRouter: () => Promise<void>;
  /** Drops, or passes again, what this MAC address sends to a TCP or UDP port. */
  setBlocked(mac: string, port: number, isBlocked: boolean): Promise<void>;
  /** Returns a port on the host's 127.0.0.1 that is forwarded to this address and port. */
  forward(address: string, port: number): Promise<number>;
  close(): void;
}

export interface BridgeNetworkOptions {
  readonly log: string;
  /** If false, the only thing that nodes can reach outside the bridge is the host's loopback. */
  readonly hasInternet: boolean;
  /** If true, leases name the lab's own DNS server, which knows `LAB_HOST_NAME` and needs no internet access. */
  readonly hasOwnDns?: boolean;
  readonly isDetached: boolean;
}

async function addForward(api: string, address: string, port: number): Promise<number> {
  const hostPort = await findFreePort();
  const socket = await connectUnix(api);
  const rule = { proto: "tcp", host_addr: "127.0.0.1", host_port: hostPort, guest_addr: address, guest_port: port };
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  socket.once("data", (chunk) => resolve(chunk.toString())).once("error", reject);
  socket.end(JSON.stringify({ execute: "add_hostfwd", arguments: rule }));
  const response = await promise;
  if (!response.includes('"return"')) throw new Error(`failed to forward a port to ${address}:${port}: ${response}`);
  return hostPort;
}

export async function createBridgeNetwork({
  log,
  hasInternet,
  hasOwnDns = false,
  isDetached,
}: BridgeNetworkOptions): Promise<BridgeNetwork> {
  const holder = startBackgroundProcess(["unshare", "--net", "sleep", "infinity"], log, isDetached);
  const namespace = `/proc/${holder.pid}/ns/net`;
  // Until unshare has run, this path still names the host's namespace.
  await until("a new network namespace", async () => readlinkSync(namespace) !== readlinkSync("/proc/self/ns/net"));
  const enter = ["nsenter", `--net=${namespace}`];
  // The path of a socket is limited to 107 bytes.
  const sockets = mkdtempSync(join(tmpdir(), "corium-bridge-"));
  const api = join(sockets, "slirp");
  const offline = hasInternet ? [] : ["--outbound-addr=127.0.0.1", "--disable-dns"];
  const slirp = startBackgroundProcess(
    ["slirp4netns", ...offline, "--api-socket", api, String(holder.pid), "uplink"],
    log,
    isDetached,
  );
  let dhcp: DhcpServer | undefined;
  const close = (): void => {
    for (const child of [dhcp?.process, slirp, holder]) child?.kill("SIGKILL");
    rmSync(sockets, { recursive: true, force: true });
  };
  try {
    await until(`slirp4netns to start (see ${log})`, async () => existsSync(api));
    const commands = [
      "link set lo up",
      ...Object.values(LAB_SEGMENTS).flatMap(({ bridge, prefix }, index) => [
        `link add ${bridge} address 02:00:00:00:0${index}:01 type bridge`,
        `address add ${prefix}.1/24 dev ${bridge}`,
        `link set ${bridge} up`,
      ]),
      `link set uplink master ${BRIDGE_NAME} up`,
      // slirp4netns ignores the destination MAC address, so it would reject packets for a node that is off.
      "link set uplink type bridge_slave flood off",
    ];
    await runProgramOrThrow([...enter, "ip", "-batch", "-"], undefined, `${commands.join("\n")}\n`);
    for (const mac of UPLINK_MACS)
      await runProgramOrThrow([...enter, "bridge", "fdb", "add", mac, "dev", "uplink", "master", "static"]);
    await runProgramOrThrow([...enter, "nft", "-f", "-"], undefined, BRIDGE_RULES);
    dhcp = await startDhcpServer({ enter, directory: sockets, log, isDetached, hasOwnDns });
  } catch (error) {
    close();
    throw error;
  }
  let site: LabSegment = LAB_SEGMENTS.site;
  const switchRouter = async (segment: LabSegment, mac: string, uplinkState: "up" | "down"): Promise<void> => {
    const commands = [
      `address delete ${site.prefix}.1/24 dev ${BRIDGE_NAME}`,
      `link set uplink ${uplinkState}`,
      `link set ${BRIDGE_NAME} address ${mac}`,
      `address add ${segment.prefix}.1/24 dev ${BRIDGE_NAME}`,
    ];
    await runProgramOrThrow([...enter, "ip", "-batch", "-"], undefined, `${commands.join("\n")}\n`);
    site = segment;
  };
  return {
    enter,
    pids: [dhcp.process.pid, slirp.pid, holder.pid],
    sockets,
    reserve: dhcp.reserve,
    getSiteSegment: () => site,
    replaceRouter: () => switchRouter(NEW_ROUTER_SEGMENT, "02:00:00:00:09:01", "down"),
    restoreRouter: () => switchRouter(LAB_SEGMENTS.site, "02:00:00:00:00:01", "up"),
    setBlocked: async (mac, port, isBlocked) => {
      const element = `element bridge lab blocked { ${mac} . ${port} }`;
      // Deleting a missing element is an error, so it is always added first.
      await runProgramOrThrow([...enter, "nft", `add ${element}${isBlocked ? "" : `; delete ${element}`}`]);
    },
    forward: (address, port) => addForward(api, address, port),
    close,
  };
}
