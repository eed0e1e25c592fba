/**
 * The DNS server of a VM without internet access. It can resolve the names of the internet's NTP pool, which a node uses
 * by default, to the host, because QEMU's DHCP server cannot announce an NTP server.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { QEMU_HOST_ADDRESS } from "./options.ts";

const HEADER_BYTES = 12;
const TYPE_A = 1;
const NXDOMAIN = 3;
const POOL_SUFFIX = "\x04pool\x03ntp\x03org";

/** Responds to a DNS query (RFC 1035, section 4.1). No name exists outside the pool. */
function buildDnsResponse(query: Buffer, hasNtpPool: boolean): Buffer | undefined {
  const nameEnd = query.indexOf(0, HEADER_BYTES);
  if (nameEnd < 0 || query.length < nameEnd + 5) return undefined;
  const isPool = hasNtpPool && query.toString("latin1", HEADER_BYTES, nameEnd).endsWith(POOL_SUFFIX);
  const hasAnswer = isPool && query.readUInt16BE(nameEnd + 1) === TYPE_A;
  const header = [
    ...query.subarray(0, 2),
    0x81,
    0x80 | (isPool ? 0 : NXDOMAIN),
    0,
    1,
    0,
    Number(hasAnswer),
    0,
    0,
    0,
    0,
  ];
  // The record points to the question's name, and has the class IN and a TTL of a minute.
  const record = [0xc0, HEADER_BYTES, 0, TYPE_A, 0, 1, 0, 0, 0, 60, 0, 4, ...QEMU_HOST_ADDRESS.split(".").map(Number)];
  return Buffer.from([...header, ...query.subarray(HEADER_BYTES, nameEnd + 5), ...(hasAnswer ? record : [])]);
}

export interface VmDnsServer {
  readonly address: string;
  close(): void;
}

export async function startVmDnsServer(hasNtpPool: boolean): Promise<VmDnsServer> {
  // resolv.conf cannot name a port, so each VM's server has a loopback address of its own.
  const hostname = `127.53.${crypto.getRandomValues(new Uint8Array(2)).join(".")}`;
  // The host's own DNS server may listen on the wildcard address.
  const dns = createSocket({ type: "udp4", reuseAddr: true });
  dns.on("message", (query, { port, address }) => {
    const response = buildDnsResponse(query, hasNtpPool);
    if (response !== undefined) dns.send(response, port, address);
  });
  await once(dns.bind(53, hostname), "listening");
  // A response to a VM that has just stopped fails, which does not matter.
  dns.on("error", () => undefined);
  return { address: hostname, close: () => void dns.close() };
}
