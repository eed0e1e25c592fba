/**
 * Listens for VRRP and asks a link who has an IPv6 address, which no program in the image can do. It uses non-blocking
 * raw sockets through libc, like lib/host/notify.ts, and needs CAP_NET_RAW. See ip(7), ipv6(7) and raw(7).
 */
import { dlopen, ptr } from "bun:ffi";
import type { AppError } from "../core/app-error.ts";
import { fail } from "../core/app-error.ts";
import type { Result } from "../core/result.ts";
import { ok } from "../core/result.ts";

/** A packet received on a raw socket, not yet parsed. */
export interface RawPacket {
  readonly family: 4 | 6;
  /** For IPv4, the packet including its IP header, which has the sender. For IPv6, only the payload. */
  readonly bytes: Uint8Array;
  /** For IPv6, the sender's 16-byte address. */
  readonly from?: Uint8Array;
}

const AF_INET = 2;
const AF_INET6 = 10;
const SOCK_RAW_CLOEXEC_NONBLOCK = 3 | 0o2000000 | 0o4000;
const SOL_SOCKET = 1;
const SO_BINDTODEVICE = 25;
const IPPROTO_IP = 0;
const IP_ADD_MEMBERSHIP = 35;
const IPPROTO_IPV6 = 41;
const IPV6_MULTICAST_IF = 17;
const IPV6_MULTICAST_HOPS = 18;
const IPV6_MULTICAST_LOOP = 19;
const IPV6_JOIN_GROUP = 20;
const IPPROTO_ICMPV6 = 58;
const IPPROTO_VRRP = 112;
const PACKET_BYTES = 2048;
const SOCKADDR_IN6_BYTES = 28;
const POLL_MS = 20;

const openLibc = () =>
  dlopen("libc.so.6", {
    socket: { args: ["i32", "i32", "i32"], returns: "i32" },
    setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" },
    sendto: { args: ["i32", "ptr", "u64", "i32", "ptr", "u32"], returns: "i64" },
    recvfrom: { args: ["i32", "ptr", "u64", "i32", "ptr", "ptr"], returns: "i64" },
    if_nametoindex: { args: ["ptr"], returns: "u32" },
    close: { args: ["i32"], returns: "i32" },
  }).symbols;

type Libc = ReturnType<typeof openLibc>;

interface RawSocket {
  readonly family: 4 | 6;
  readonly descriptor: number;
}

const cString = (text: string): Uint8Array => new TextEncoder().encode(`${text}\0`);
const int32 = (value: number): Uint8Array => new Uint8Array(new Int32Array([value]).buffer);

function setOption(libc: Libc, { descriptor }: RawSocket, level: number, name: number, value: Uint8Array): boolean {
  return libc.setsockopt(descriptor, level, name, ptr(value), value.length) === 0;
}

/** Opens a raw socket that is bound to one network interface. */
function openOn(libc: Libc, device: string, family: 4 | 6, protocol: number): Result<RawSocket, AppError> {
  const descriptor = libc.socket(family === 4 ? AF_INET : AF_INET6, SOCK_RAW_CLOEXEC_NONBLOCK, protocol);
  if (descriptor < 0)
    return fail("raw-socket", "failed to open a raw socket", { hint: "this requires root privileges" });
  const socket = { family, descriptor };
  if (setOption(libc, socket, SOL_SOCKET, SO_BINDTODEVICE, cString(device))) return ok(socket);
  libc.close(descriptor);
  return fail("raw-socket", `failed to bind a raw socket to ${device}`);
}

function receive(libc: Libc, { family, descriptor }: RawSocket): RawPacket | undefined {
  const buffer = new Uint8Array(PACKET_BYTES);
  const sender = new Uint8Array(SOCKADDR_IN6_BYTES);
  const senderBytes = int32(SOCKADDR_IN6_BYTES);
  const count = Number(libc.recvfrom(descriptor, ptr(buffer), PACKET_BYTES, 0, ptr(sender), ptr(senderBytes)));
  if (count < 0) return undefined;
  const bytes = buffer.slice(0, count);
  return family === 4 ? { family, bytes } : { family, bytes, from: sender.slice(8, 24) };
}

async function listen(
  libc: Libc,
  sockets: readonly RawSocket[],
  until: number,
  onPacket: (packet: RawPacket) => void,
): Promise<void> {
  for (;;) {
    for (const socket of sockets) {
      for (let packet = receive(libc, socket); packet !== undefined; packet = receive(libc, socket)) onPacket(packet);
    }
    if (performance.now() >= until) return;
    await Bun.sleep(POLL_MS);
  }
}

/**
 * Listens for IPv4 and IPv6 VRRP packets sent to 224.0.0.18, to ff02::12 or to this machine. It does not see unicast
 * packets for other machines.
 */
export async function listenForVrrp(
  device: string,
  durationMs: number,
  onPacket: (packet: RawPacket) => void,
): Promise<Result<void, AppError>> {
  const libc = openLibc();
  const index = libc.if_nametoindex(ptr(cString(device)));
  if (index === 0) return fail("no-link", `network interface '${device}' was not found`);
  const opened = openOn(libc, device, 4, IPPROTO_VRRP);
  if (!opened.ok) return opened;
  const sockets = [opened.value];
  try {
    // This is a struct ip_mreqn: the group, the local address (any) and the interface index.
    const group = Uint8Array.from([224, 0, 0, 18, 0, 0, 0, 0, ...int32(index)]);
    if (!setOption(libc, opened.value, IPPROTO_IP, IP_ADD_MEMBERSHIP, group)) {
      return fail("raw-socket", `failed to join the VRRP multicast group on ${device}`);
    }
    // Ignore a failure here, because a kernel without IPv6 receives no IPv6 VRRP.
    const ipv6Socket = openOn(libc, device, 6, IPPROTO_VRRP);
    if (ipv6Socket.ok) {
      sockets.push(ipv6Socket.value);
      const all = Uint8Array.from([0xff, 2, ...Array.from({ length: 13 }, () => 0), 0x12, ...int32(index)]);
      setOption(libc, ipv6Socket.value, IPPROTO_IPV6, IPV6_JOIN_GROUP, all);
    }
    await listen(libc, sockets, performance.now() + durationMs, onPacket);
    return ok(undefined);
  } finally {
    for (const { descriptor } of sockets) libc.close(descriptor);
  }
}

/**
 * Sends an ICMPv6 `message` to a multicast group twice, one second apart, and reports all ICMPv6 packets on the link
 * until one second after the last. The kernel fills in the checksum and the source address.
 */
export async function sendIcmpv6Probe(
  device: string,
  request: { readonly group: Uint8Array; readonly message: Uint8Array },
  onPacket: (packet: RawPacket) => void,
): Promise<Result<void, AppError>> {
  const libc = openLibc();
  const index = libc.if_nametoindex(ptr(cString(device)));
  if (index === 0) return fail("no-link", `network interface '${device}' was not found`);
  const opened = openOn(libc, device, 6, IPPROTO_ICMPV6);
  if (!opened.ok) return opened;
  const socket = opened.value;
  try {
    setOption(libc, socket, IPPROTO_IPV6, IPV6_MULTICAST_IF, int32(index));
    // Neighbor discovery requires a hop limit of 255, which proves that the sender is on the same link (RFC 4861,
    // section 7.1).
    setOption(libc, socket, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, int32(255));
    // Disable loopback, so that this machine does not respond to its own probe.
    setOption(libc, socket, IPPROTO_IPV6, IPV6_MULTICAST_LOOP, int32(0));
    const to = new Uint8Array(SOCKADDR_IN6_BYTES);
    to[0] = AF_INET6;
    to.set(request.group, 8);
    to.set(int32(index), 24);
    for (let round = 0; round < 2; round += 1) {
      const { message } = request;
      const sent = libc.sendto(socket.descriptor, ptr(message), message.length, 0, ptr(to), to.length);
      if (Number(sent) < 0)
        return fail("raw-socket", `failed to send an IPv6 probe on ${device}; the interface may have no IPv6 address`);
      await listen(libc, [socket], performance.now() + 1_000, onPacket);
    }
    return ok(undefined);
  } finally {
    libc.close(socket.descriptor);
  }
}
