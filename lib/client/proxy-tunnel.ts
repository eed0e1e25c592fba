/** Opens a tunnel through an HTTP or SOCKS5 proxy, on a socket that is connected to it. Failures are thrown. */
import type { Socket } from "node:net";
import { type NodeApiEndpoint, formatNodeAddress } from "../core/node-address.ts";

const MAX_REPLY_BYTES = 64 * 1024;

/** Sends a message, and collects the reply until `isComplete` accepts it. */
export function exchangeOnSocket(
  socket: Socket,
  message: string | Uint8Array,
  isComplete: (reply: Buffer) => boolean,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    let reply = Buffer.alloc(0);
    const onClose = (): void => reject(new Error("the connection was closed without a response"));
    const onData = (chunk: Buffer): void => {
      reply = Buffer.concat([reply, chunk]);
      if (reply.length > MAX_REPLY_BYTES) reject(new Error("the response is too large"));
      else if (isComplete(reply)) resolve(reply);
      else return;
      socket.off("data", onData).off("close", onClose);
    };
    socket.on("data", onData).on("close", onClose).write(message);
  });
}

/** Sends an HTTP request without a body, and returns the status of the response. */
export async function requestHttpStatus(socket: Socket, lines: readonly string[]): Promise<number> {
  const head = await exchangeOnSocket(socket, `${lines.join("\r\n")}\r\n\r\n`, (reply) => reply.includes("\r\n\r\n"));
  const status = /^HTTP\/1\.\d (\d{3})/.exec(head.toString("latin1"))?.[1];
  if (status === undefined) throw new Error("the response is not HTTP");
  return Number(status);
}

export async function openProxyTunnel(socket: Socket, proxy: URL, target: NodeApiEndpoint): Promise<void> {
  const login = proxy.username === "" ? [] : [proxy.username, proxy.password].map((part) => decodeURIComponent(part));
  if (proxy.protocol === "socks5:") return openSocksTunnel(socket, login, target);
  const address = formatNodeAddress(target);
  const status = await requestHttpStatus(socket, [
    `CONNECT ${address} HTTP/1.1`,
    `Host: ${address}`,
    ...(login.length === 0 ? [] : [`Proxy-Authorization: Basic ${Buffer.from(login.join(":")).toString("base64")}`]),
  ]);
  if (status !== 200) throw new Error(`the proxy responded with HTTP status ${status}`);
}

const SOCKS = { version: 5, noLogin: 0, password: 2, connect: 1, ipv4: 1, hostName: 3, ipv6: 4 } as const;

const withLength = (text: string): readonly number[] => [Buffer.byteLength(text), ...Buffer.from(text)];

/** Follows RFC 1928, and RFC 1929 for the password. The second byte of each reply is its result. */
async function openSocksTunnel(socket: Socket, login: readonly string[], target: NodeApiEndpoint): Promise<void> {
  const send = async (
    bytes: readonly number[],
    lengthOf: (reply: Buffer) => number = () => 2,
  ): Promise<number | undefined> =>
    (await exchangeOnSocket(socket, Uint8Array.from(bytes), (reply) => reply.length >= lengthOf(reply)))[1];
  const methods = login.length === 0 ? [SOCKS.noLogin] : [SOCKS.noLogin, SOCKS.password];
  const method = await send([SOCKS.version, methods.length, ...methods]);
  const isAdmitted =
    method === SOCKS.noLogin || (method === SOCKS.password && (await send([1, ...login.flatMap(withLength)])) === 0);
  if (!isAdmitted) throw new Error("the proxy requires a valid user and password");
  const address = [SOCKS.hostName, ...withLength(target.host), target.port >> 8, target.port & 0xff];
  const result = await send([SOCKS.version, SOCKS.connect, 0, ...address], socksReplyLength);
  if (result !== 0) throw new Error(`the proxy failed to connect (SOCKS reply ${result})`);
}

/** The reply to a connection request has four fixed bytes, an address and a port. */
function socksReplyLength([, , , type, nameLength = 0]: Buffer): number {
  return 4 + (type === SOCKS.ipv4 ? 4 : type === SOCKS.ipv6 ? 16 : 1 + nameLength) + 2;
}
