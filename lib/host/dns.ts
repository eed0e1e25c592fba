/** Probes a DNS server. Unless it is given a name, it queries the root zone, which reveals nothing about the site. */
import type { DnsProbe } from "../core/ports.ts";

/** A query's header after its ID (RFC 1035, 4.1.1): recursion desired, and one question. */
const QUERY_HEADER = [1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
const RECORD_TYPES = { a: 1, soa: 6, aaaa: 28 } as const;
const CLASS_INTERNET = 1;
const RESPONSE_FLAG = 0x80;
const RESPONSE_CODE_MASK = 0x0f;

function encodeQuestion(name: string, type: number): readonly number[] {
  const labels = name.split(".").filter((label) => label !== "");
  return [...labels.flatMap((label) => [label.length, ...Buffer.from(label)]), 0, 0, type, 0, CLASS_INTERNET];
}

const hasAnswer = (response: Buffer): boolean =>
  response.length > 12 && (response.readUInt8(3) & RESPONSE_CODE_MASK) === 0 && response.readUInt16BE(6) > 0;

export const realDnsProbe: DnsProbe = async ({ server, name, port = 53, timeoutMs }) => {
  const { createSocket } = await import("node:dgram");
  const isIpv6 = server.includes(":");
  const question = encodeQuestion(name ?? "", RECORD_TYPES[name === undefined ? "soa" : isIpv6 ? "aaaa" : "a"]);
  const query = Buffer.from([...crypto.getRandomValues(new Uint8Array(2)), ...QUERY_HEADER, ...question]);
  const socket = createSocket(isIpv6 ? "udp6" : "udp4");
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    return await new Promise<boolean>((resolve) => {
      timer = setTimeout(() => resolve(false), timeoutMs);
      socket.on("error", () => resolve(false));
      socket.on("message", (response) => {
        const [high, low, flags = 0] = response;
        if (high === query[0] && low === query[1] && flags >= RESPONSE_FLAG)
          resolve(name === undefined || hasAnswer(response));
      });
      socket.send(query, port, server, (error) => error && resolve(false));
    });
  } finally {
    clearTimeout(timer);
    socket.close();
  }
};
