/**
 * Simulates the network between two sites: their gateways, and a carrier that passes only WireGuard. The far site is
 * behind NAT, so its packets come from a carrier address and only hosts that it has contacted can reach it.
 */
import type { Socket } from "node:dgram";
import { LAN_MULTICAST_GROUP } from "../../../sandbox/qemu/argv.ts";
import {
  buildArpFrame,
  computeIpChecksum,
  ETHERTYPE_ARP,
  ETHERTYPE_IPV4,
  encodeIpv4Address,
  formatIpv4Bytes,
  joinVmLan,
  encodeMacAddress,
  formatMacBytes,
} from "./frames.ts";

const UDP = 17;
const WIREGUARD_PORT = 51820;
const FIRST_PORT = 40_000;

export interface RouterLan {
  readonly lanPort: number;
  /** The address of the site's gateway, such as `192.168.77.1`. */
  readonly gateway: string;
}

export interface PassedPacket {
  readonly atMs: number;
  /** The source address before NAT. */
  readonly source: string;
  readonly target: string;
  readonly bytes: number;
}

export interface RefusedPacket extends Omit<PassedPacket, "bytes"> {
  readonly protocol: number;
}

interface NatMapping {
  readonly address: string;
  readonly port: number;
  /** The addresses that the host has sent to. Only these may reply, not even the same peer from another address. */
  readonly called: Set<string>;
}

export interface SiteRouter {
  readonly passed: readonly PassedPacket[];
  /** Packets that were dropped because they were not WireGuard, or not replies to the far site. */
  readonly refused: readonly RefusedPacket[];
  clear(): void;
  /** Gives the far site a new carrier address and drops its NAT mappings. */
  moveFarSite(address: string): void;
  /** Silently drops IP packets larger than this. `undefined` removes the limit. */
  limit(bytes: number | undefined): void;
  close(): void;
}

export interface Ipv4Header {
  readonly source: string;
  readonly target: string;
  readonly protocol: number;
  /** The length of the IP header. */
  readonly headerBytes: number;
  readonly bytes: number;
}

/** Parses the IPv4 header in an Ethernet frame. Returns undefined for other frames. */
export function parseIpv4Frame(frame: Buffer): Ipv4Header | undefined {
  if (frame.length < 34 || frame.readUInt16BE(12) !== ETHERTYPE_IPV4) return undefined;
  const packet = frame.subarray(14);
  return {
    source: formatIpv4Bytes(packet.subarray(12, 16)),
    target: formatIpv4Bytes(packet.subarray(16, 20)),
    protocol: packet[9] ?? 0,
    headerBytes: ((packet[0] ?? 0) & 15) * 4,
    bytes: packet.readUInt16BE(2),
  };
}

export interface UdpFrameRewrite {
  readonly source?: { readonly address: string; readonly port: number };
  readonly target?: { readonly address: string; readonly port: number };
  readonly macs: { readonly from: string; readonly to: string };
}

/**
 * Returns a copy of a UDP frame with a decremented TTL and rewritten addresses. The UDP checksum is cleared, which IPv4
 * allows.
 */
export function rewriteUdpFrame(frame: Buffer, { source, target, macs }: UdpFrameRewrite): Buffer {
  const next = Buffer.from(frame);
  encodeMacAddress(macs.to).copy(next, 0);
  encodeMacAddress(macs.from).copy(next, 6);
  const packet = next.subarray(14);
  const { headerBytes } = parseIpv4Frame(next) ?? { headerBytes: 20 };
  packet.writeUInt8((packet[8] ?? 1) - 1, 8);
  if (source !== undefined) {
    encodeIpv4Address(source.address).copy(packet, 12);
    packet.writeUInt16BE(source.port, headerBytes);
  }
  if (target !== undefined) {
    encodeIpv4Address(target.address).copy(packet, 16);
    packet.writeUInt16BE(target.port, headerBytes + 2);
  }
  packet.writeUInt16BE(0, headerBytes + 6);
  packet.writeUInt16BE(0, 10);
  packet.writeUInt16BE(computeIpChecksum(packet.subarray(0, headerBytes)), 10);
  return next;
}

interface Port {
  readonly socket: Socket;
  readonly segment: RouterLan;
  readonly mac: string;
  /** Maps IP addresses to MAC addresses. */
  readonly neighbours: Map<string, string>;
}

const macAt = (frame: Buffer, at: number): string => formatMacBytes(frame.subarray(at, at + 6));

async function openPort(segment: RouterLan, mac: string, onFrame: (frame: Buffer, port: Port) => void): Promise<Port> {
  let port: Port | undefined;
  const socket = await joinVmLan(segment.lanPort, (frame) => {
    // The port also receives its own frames.
    if (port === undefined || frame.length < 34 || macAt(frame, 6) === mac) return;
    if (frame.readUInt16BE(12) === ETHERTYPE_ARP) handleArp(port, frame);
    else if (macAt(frame, 0) === mac) onFrame(frame, port);
  });
  port = { socket, segment, mac, neighbours: new Map() };
  return port;
}

const send = ({ socket, segment }: Port, frame: Buffer): void => {
  socket.send(frame, segment.lanPort, LAN_MULTICAST_GROUP);
};

function handleArp(port: Port, frame: Buffer): void {
  const { segment, mac, neighbours } = port;
  const sender = { mac: macAt(frame, 22), address: formatIpv4Bytes(frame.subarray(28, 32)) };
  neighbours.set(sender.address, sender.mac);
  const isRequestForGateway =
    frame.readUInt16BE(20) === 1 && formatIpv4Bytes(frame.subarray(38, 42)) === segment.gateway;
  if (isRequestForGateway) send(port, buildArpFrame(2, { mac, address: segment.gateway }, sender));
}

export async function openSiteRouter(near: RouterLan, far: RouterLan, farAddress: string): Promise<SiteRouter> {
  const passed: PassedPacket[] = [];
  const refused: RefusedPacket[] = [];
  let [address, limitBytes] = [farAddress, undefined as number | undefined];
  /** Maps each port of the carrier address to the far-site host that uses it. */
  let mappings = new Map<number, NatMapping>();
  let nextPort = FIRST_PORT;

  function deliver(frame: Buffer, out: Port, target: string, rewrite: Omit<UdpFrameRewrite, "macs">): void {
    const to = out.neighbours.get(target);
    // The packet is dropped while the neighbor is resolved, as often happens on real routers. The sender will retry.
    if (to === undefined)
      send(out, buildArpFrame(1, { mac: out.mac, address: out.segment.gateway }, { mac: "", address: target }));
    else send(out, rewriteUdpFrame(frame, { ...rewrite, macs: { from: out.mac, to } }));
  }

  function onFrame(frame: Buffer, port: Port): void {
    const packet = parseIpv4Frame(frame);
    if (packet === undefined) return;
    const { source, target, protocol, bytes, headerBytes } = packet;
    const [atMs, at] = [performance.now(), 14 + headerBytes];
    const [sourcePort, targetPort] = protocol === UDP ? [frame.readUInt16BE(at), frame.readUInt16BE(at + 2)] : [0, 0];
    const mapping = port === inner ? undefined : mappings.get(targetPort);
    const isReply = mapping?.called.has(source) === true && target === address;
    const isWireguard = port === inner ? targetPort === WIREGUARD_PORT : isReply;
    if (!isWireguard) {
      refused.push({ atMs, source, target, protocol });
      return;
    }
    passed.push({ atMs, source, target, bytes });
    if (limitBytes !== undefined && bytes > limitBytes) return;
    if (mapping !== undefined) deliver(frame, inner, mapping.address, { target: mapping });
    else deliver(frame, outer, target, { source: { address, port: mappedPort(source, sourcePort, target) } });
  }

  function mappedPort(sourceAddress: string, port: number, target: string): number {
    for (const [mapped, { address: known, port: knownPort, called }] of mappings) {
      if (known !== sourceAddress || knownPort !== port) continue;
      called.add(target);
      return mapped;
    }
    nextPort += 1;
    mappings.set(nextPort, { address: sourceAddress, port, called: new Set([target]) });
    return nextPort;
  }

  const outer = await openPort(near, "52:54:00:ff:fe:01", onFrame);
  const inner = await openPort(far, "52:54:00:ff:fe:02", onFrame);
  return {
    passed,
    refused,
    clear: () => {
      for (const list of [passed, refused]) list.length = 0;
    },
    moveFarSite: (moved) => {
      address = moved;
      mappings = new Map();
    },
    limit: (bytes) => {
      limitBytes = bytes;
    },
    close: () => {
      for (const { socket } of [outer, inner]) socket.close();
    },
  };
}
