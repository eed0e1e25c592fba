/**
 * A client on a private segment that opens a TCP connection five times a second (RFC 9293), and resets it once it is accepted.
 * As Linux does, it believes whoever claimed the address last, and asks again after five seconds without an answer.
 */
import { GROUP } from "./argv.ts";
import {
  arpFrame,
  checksum,
  ETHERTYPE_ARP,
  ETHERTYPE_IPV4,
  ipBytes,
  ipOf,
  joinSegment,
  macBytes,
  macOf,
} from "./frames.ts";
import { readFrame } from "./wire.ts";

const MAC = "52:54:00:ff:ff:fd";
const TCP = 6;
const [SYN, RST, ACK] = [2, 4, 16];
const EVERY_MS = 200;
const ASK_AFTER = 25;

export interface Caller {
  /** For each call so far, whether it was accepted. */
  readonly calls: readonly boolean[];
  readonly close: () => void;
}

export async function openCaller(lanPort: number, own: string, address: string, port: number): Promise<Caller> {
  const calls: boolean[] = [];
  let holder: string | undefined;

  /** The number of a call is its sequence number. */
  function segment(to: string, call: number, flags: number): Buffer {
    const frame = Buffer.alloc(60);
    Buffer.concat([macBytes(to), macBytes(MAC)]).copy(frame);
    frame.writeUInt16BE(ETHERTYPE_IPV4, 12);
    const [ip, tcp] = [frame.subarray(14, 34), frame.subarray(34, 54)];
    ip.set([0x45, 0, 0, 40, 0, 0, 0, 0, 64, TCP, 0, 0, ...ipBytes(own), ...ipBytes(address)]);
    ip.writeUInt16BE(checksum(ip), 10);
    tcp.writeUInt16BE(20_000 + (call % 40_000), 0);
    tcp.writeUInt16BE(port, 2);
    tcp.writeUInt32BE(flags === SYN ? call : call + 1, 4);
    tcp.set([0x50, flags, 0xff, 0xff], 12);
    tcp.writeUInt16BE(checksum(Buffer.concat([ip.subarray(12), Buffer.from([0, TCP, 0, 20]), tcp])), 16);
    return frame;
  }

  const socket = await joinSegment(lanPort, (frame) => {
    const [seen] = readFrame(frame);
    if (seen?.kind === "claim" && seen.address === address) holder = seen.mac;
    if (frame.readUInt16BE(12) === ETHERTYPE_ARP && frame[21] === 1 && ipOf(frame.subarray(38, 42)) === own) {
      const asker = { mac: macOf(frame.subarray(22, 28)), address: ipOf(frame.subarray(28, 32)) };
      send(arpFrame(2, { mac: MAC, address: own }, asker));
    }
    if (seen?.kind !== "packet" || seen.protocol !== TCP || seen.target !== own || frame[47] !== (SYN | ACK)) return;
    const call = frame.readUInt32BE(42) - 1;
    calls[call] = true;
    send(segment(macOf(frame.subarray(6, 12)), call, RST));
  });
  const send = (frame: Buffer): void => socket.send(frame, lanPort, GROUP);

  const timer = setInterval(() => {
    if (calls.length % 5 === 0 && !calls.slice(-ASK_AFTER).includes(true))
      send(arpFrame(1, { mac: MAC, address: own }, { mac: "", address }));
    if (holder !== undefined) send(segment(holder, calls.push(false) - 1, SYN));
  }, EVERY_MS);
  return {
    calls,
    close() {
      clearInterval(timer);
      socket.close();
    },
  };
}
