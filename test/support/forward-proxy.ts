/** An HTTP proxy on loopback that sends every request to one loopback port, whatever host the request names. */
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import type { CertificateAndKey } from "../../lib/pki/model.ts";

export interface ForwardProxy {
  readonly url: string;
  /** The method and target of each request, such as `CONNECT localhost:443`. */
  readonly requests: string[];
  /** Decides what happens to a request: a status to respond with, a dropped connection, or undefined to forward it. */
  intercept: (request: string) => number | "drop" | undefined;
  readonly close: () => void;
}

/** Starts the proxy. It uses HTTPS if given `keys`, whose certificate must be for `localhost`. */
export async function startForwardProxy(targetPort: number, keys?: CertificateAndKey): Promise<ForwardProxy> {
  function handle(client: Socket, head: Buffer): void {
    const request = head.toString("latin1").split(" HTTP/")[0] ?? "";
    proxy.requests.push(request);
    const outcome = proxy.intercept(request);
    if (outcome === "drop") return void client.destroy();
    if (outcome !== undefined)
      return void client.end(`HTTP/1.1 ${outcome} Refused\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`);
    const target = connect(targetPort, "127.0.0.1").on("error", () => client.destroy());
    if (request.startsWith("CONNECT")) client.write("HTTP/1.1 200 OK\r\n\r\n");
    else target.write(head);
    client.on("close", () => target.destroy());
    client.pipe(target).pipe(client);
  }
  const accept = (client: Socket) => client.on("error", () => {}).once("data", (head: Buffer) => handle(client, head));
  const server =
    keys === undefined
      ? createServer(accept)
      : createTlsServer({ cert: keys.certificate, key: keys.privateKey }, accept);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const proxy: ForwardProxy = {
    url: `${keys === undefined ? "http://127.0.0.1" : "https://localhost"}:${(server.address() as AddressInfo).port}`,
    requests: [],
    intercept: () => undefined,
    close: () => void server.close(),
  };
  return proxy;
}
