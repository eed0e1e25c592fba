/**
 * Builds and exchanges Ethernet frames on a private VM LAN. QEMU's `-netdev socket,mcast=` carries one frame per
 * datagram.
 */
import { createSocket, type Socket } from "node:dgram";
import { LAN_MULTICAST_GROUP } from "../../../sandbox/qemu/argv.ts";

const HOST = "127.0.0.1";
export const ETHERTYPE_IPV4 = 0x0800;
export const ETHERTYPE_ARP = 0x0806;

export const formatMacBytes = (bytes: Buffer): string =>
  [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join(":");
export const formatIpv4Bytes = (bytes: Buffer): string => [...bytes].join(".");
export const encodeMacAddress = (mac: string): Buffer => Buffer.from(mac.replaceAll(":", ""), "hex");
export const encodeIpv4Address = (address: string): Buffer => Buffer.from(address.split(".").map(Number));

/** Computes the Internet checksum (RFC 1071). */
export function computeIpChecksum(header: Buffer): number {
  let sum = 0;
  for (let at = 0; at < header.length; at += 2) sum += header.readUInt16BE(at);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}

interface ArpEndpoint {
  readonly mac: string;
  readonly address: string;
}

/** Builds an ARP frame (RFC 826). Operation 1 is a broadcast request, and 2 is a unicast reply. */
export function buildArpFrame(operation: 1 | 2, from: ArpEndpoint, to: ArpEndpoint): Buffer {
  const frame = Buffer.alloc(60);
  if (operation === 1) frame.fill(0xff, 0, 6);
  else encodeMacAddress(to.mac).copy(frame, 0);
  encodeMacAddress(from.mac).copy(frame, 6);
  frame.writeUInt16BE(ETHERTYPE_ARP, 12);
  // Ethernet, IPv4, addresses of 6 and 4 bytes.
  frame.set([0, 1, 8, 0, 6, 4, 0, operation], 14);
  encodeMacAddress(from.mac).copy(frame, 22);
  encodeIpv4Address(from.address).copy(frame, 28);
  if (operation === 2) encodeMacAddress(to.mac).copy(frame, 32);
  encodeIpv4Address(to.address).copy(frame, 38);
  return frame;
}

/** Opens a socket that acts as another network interface on the LAN. It also receives its own frames. */
export async function joinVmLan(port: number, onFrame: (frame: Buffer) => void): Promise<Socket> {
  const socket = createSocket({ type: "udp4", reuseAddr: true });
  socket.on("message", onFrame);
  const { promise, resolve, reject } = Promise.withResolvers<undefined>();
  socket.once("error", reject);
  socket.bind(port, LAN_MULTICAST_GROUP, () => {
    socket.addMembership(LAN_MULTICAST_GROUP, HOST);
    socket.setMulticastInterface(HOST);
    socket.setMulticastLoopback(true);
    resolve(undefined);
  });
  await promise;
  return socket;
}
