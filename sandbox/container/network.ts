/**
 * A bridge in a network namespace of its own. slirp4netns connects it to the host in user space, so the host gets no interface,
 * route or firewall rule. The addresses are those of QEMU's user network: nodes reach the host's loopback at 10.0.2.2.
 */
import { existsSync, mkdtempSync, readlinkSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { QEMU_HOST_ADDRESS } from "../qemu/options.ts";
import { connectUnix } from "../qemu/serial.ts";
import { findFreePort } from "../qemu/vm.ts";
import { until } from "../until.ts";
import { runProgramOrThrow, startBackgroundProcess } from "./process.ts";

export const BRIDGE_NAME = "br0";
export const CONTAINER_LAB_GATEWAY_ADDRESS = QEMU_HOST_ADDRESS;
export const DNS_SERVER = "10.0.2.3";
/** libslirp derives the MAC addresses of the gateway and the DNS server from their IP addresses. */
const UPLINK_MACS = ["52:55:0a:00:02:02", "52:55:0a:00:02:03"];

/** Returns the address 10.0.2.NUMBER. Nodes use the numbers 10 to 99; higher ones are free for virtual IPs. */
export const formatTestNetworkIp = (number: number): string => `10.0.2.${number}`;

export interface BridgeNetwork {
  /** An argv prefix that runs a command in the bridge's network namespace, where it has the address 10.0.2.1. */
  readonly enter: readonly string[];
  /** The processes that keep the network alive. */
  readonly pids: readonly number[];
  /** The directory that holds the control socket of slirp4netns. */
  readonly sockets: string;
  /** Returns a port on the host's 127.0.0.1 that is forwarded to this address and port. */
  forward(address: string, port: number): Promise<number>;
  close(): void;
}

export interface BridgeNetworkOptions {
  readonly log: string;
  /** If false, the only thing that nodes can reach outside the bridge is the host's loopback. */
  readonly hasInternet: boolean;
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
  const close = (): void => {
    for (const child of [slirp, holder]) child.kill("SIGKILL");
    rmSync(sockets, { recursive: true, force: true });
  };
  try {
    await until(`slirp4netns to start (see ${log})`, async () => existsSync(api));
    const commands = [
      "link set lo up",
      `link add ${BRIDGE_NAME} address 02:00:00:00:00:01 type bridge`,
      `address add ${formatTestNetworkIp(1)}/24 dev ${BRIDGE_NAME}`,
      `link set ${BRIDGE_NAME} up`,
      `link set uplink master ${BRIDGE_NAME} up`,
      // slirp4netns ignores the destination MAC address, so it would reject packets for a node that is off.
      "link set uplink type bridge_slave flood off",
    ];
    await runProgramOrThrow([...enter, "ip", "-batch", "-"], undefined, `${commands.join("\n")}\n`);
    for (const mac of UPLINK_MACS)
      await runProgramOrThrow([...enter, "bridge", "fdb", "add", mac, "dev", "uplink", "master", "static"]);
  } catch (error) {
    close();
    throw error;
  }
  return {
    enter,
    pids: [slirp.pid, holder.pid],
    sockets,
    forward: (address, port) => addForward(api, address, port),
    close,
  };
}
