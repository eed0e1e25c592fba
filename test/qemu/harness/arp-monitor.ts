/** Monitors which VM answers ARP (RFC 826) for an address on a private LAN. */
import { LAN_MULTICAST_GROUP } from "../../../sandbox/qemu/argv.ts";
import { buildArpFrame, ETHERTYPE_ARP, formatIpv4Bytes, joinVmLan, formatMacBytes } from "./frames.ts";

/** The MAC address that sends the requests; no machine has it. */
const OWN_MAC = "52:54:00:ff:ff:fe";
const ARP_REPLY = 2;

/** A machine's statement that an address is its own: an ARP reply, or a gratuitous ARP. */
export interface ArpClaim {
  /** From `performance.now()`. */
  readonly atMs: number;
  readonly mac: string;
  readonly address: string;
  readonly isAnswer: boolean;
}

export interface ArpMonitor {
  readonly claims: readonly ArpClaim[];
  /** Forgets the claims seen so far. */
  clear(): void;
  /** Broadcasts an ARP request for the address every `everyMs`, until the returned function is called. */
  ask(address: string, senderAddress: string, everyMs: number): () => void;
  close(): void;
}

export function parseArpClaim(frame: Buffer): Omit<ArpClaim, "atMs"> | undefined {
  if (frame.length < 42 || frame.readUInt16BE(12) !== ETHERTYPE_ARP) return undefined;
  const address = formatIpv4Bytes(frame.subarray(28, 32));
  const isGratuitous = address === formatIpv4Bytes(frame.subarray(38, 42));
  if (frame.readUInt16BE(20) !== ARP_REPLY && !isGratuitous) return undefined;
  return { mac: formatMacBytes(frame.subarray(22, 28)), address, isAnswer: !isGratuitous };
}

export const buildArpProbeRequest = (address: string, senderAddress: string): Buffer =>
  buildArpFrame(1, { mac: OWN_MAC, address: senderAddress }, { mac: "", address });

export async function openArpMonitor(port: number): Promise<ArpMonitor> {
  const claims: ArpClaim[] = [];
  const timers = new Set<ReturnType<typeof setInterval>>();
  const socket = await joinVmLan(port, (frame) => {
    const claim = parseArpClaim(frame);
    if (claim !== undefined) claims.push({ atMs: performance.now(), ...claim });
  });
  return {
    claims,
    clear: () => {
      claims.length = 0;
    },
    ask: (address, senderAddress, everyMs) => {
      const frame = buildArpProbeRequest(address, senderAddress);
      const timer = setInterval(() => {
        socket.send(frame, port, LAN_MULTICAST_GROUP);
      }, everyMs);
      timers.add(timer);
      return () => {
        clearInterval(timer);
        timers.delete(timer);
      };
    },
    close: () => {
      for (const timer of timers) clearInterval(timer);
      socket.close();
    },
  };
}
