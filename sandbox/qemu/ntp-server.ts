/**
 * An NTP server (SNTP, RFC 5905 section 14) on the host, which guests reach at 10.0.2.2. Without it, an offline guest
 * waits out a two-minute grace period before it trusts its clock.
 */
import { createSocket } from "node:dgram";

const PORT = 123;
const PACKET_BYTES = 48;
/** Seconds from 1900, where NTP begins, to 1970. */
const NTP_EPOCH_SECONDS = 2_208_988_800;

/** The kernel argument that points a guest at the host's NTP server. */
export const NTP_SERVER_KERNEL_ARGUMENT = "corium.ntp=10.0.2.2";

export interface TestNtpServer {
  close(): void;
}

/** Returns the response to an NTP packet, or undefined if the packet is not a client request. */
export function buildNtpResponse(request: Uint8Array, nowMs: number): Uint8Array | undefined {
  const [first = 0] = request;
  const version = (first >> 3) & 7;
  if (request.length < PACKET_BYTES || (first & 7) !== 3 || version < 3 || version > 4) return undefined;
  const response = new Uint8Array(PACKET_BYTES);
  const view = new DataView(response.buffer);
  // No leap second, the client's version, mode 4 (server); stratum 2, its poll interval, a precision of 2^-10 s.
  view.setUint8(0, (version << 3) | 4);
  view.setUint8(1, 2);
  view.setUint8(2, request[2] ?? 6);
  view.setInt8(3, -10);
  // Root dispersion 1/64 s; the reference is whatever set this host's clock.
  view.setUint32(8, 1 << 10);
  response.set([127, 0, 0, 1], 12);
  response.set(request.subarray(40, 48), 24);
  for (const offset of [16, 32, 40]) {
    view.setUint32(offset, (Math.floor(nowMs / 1000) + NTP_EPOCH_SECONDS) >>> 0);
    view.setUint32(offset + 4, Math.floor(((nowMs % 1000) / 1000) * 2 ** 32));
  }
  return response;
}

/**
 * Returns undefined if port 123 cannot be bound. Binding needs root, and the host may run its own NTP server, which
 * then serves the guests.
 */
export async function startNtpServer(hostname = "127.0.0.1"): Promise<TestNtpServer | undefined> {
  // Test files that run side by side share the port, so that none depends on a server that another one closes.
  const socket = createSocket({ type: "udp4", reusePort: true });
  socket.on("message", (data, { port, address }) => {
    const response = buildNtpResponse(data, Date.now());
    if (response !== undefined) socket.send(response, port, address);
  });
  const bound = Promise.withResolvers<boolean>();
  socket.on("error", () => bound.resolve(false));
  socket.bind(PORT, hostname, () => bound.resolve(true));
  if (await bound.promise) return { close: () => void socket.close() };
  socket.close();
  return undefined;
}
