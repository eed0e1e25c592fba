/** Finds out whether a DNS server responds. It asks for the root zone, which reveals nothing about the site. */
import type { DnsProbe } from "../core/ports.ts";

/** A query after its ID (RFC 1035, 4.1): recursion desired, and one question for the SOA record of the root. */
const ROOT_QUERY = [1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 6, 0, 1];
const RESPONSE_FLAG = 0x80;

export const realDnsProbe: DnsProbe = async ({ server, port = 53, timeoutMs }) => {
  const { createSocket } = await import("node:dgram");
  const query = Buffer.from([...crypto.getRandomValues(new Uint8Array(2)), ...ROOT_QUERY]);
  const socket = createSocket(server.includes(":") ? "udp6" : "udp4");
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    return await new Promise<boolean>((resolve) => {
      timer = setTimeout(() => resolve(false), timeoutMs);
      socket.on("error", () => resolve(false));
      socket.on("message", ([high, low, flags = 0]) => {
        if (high === query[0] && low === query[1] && flags >= RESPONSE_FLAG) resolve(true);
      });
      socket.send(query, port, server, (error) => error && resolve(false));
    });
  } finally {
    clearTimeout(timer);
    socket.close();
  }
};
