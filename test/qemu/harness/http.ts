/** Test HTTP servers that guests reach at 10.0.2.2, and a certificate authority for them. */
import { createSimAuthority, issueSimCertificate, type PemCertKeyPair } from "../k0s-sim/certificates.ts";
import { QEMU_HOST_ADDRESS } from "../../../sandbox/qemu/options.ts";

export interface TestServer {
  readonly port: number;
  /** The server's URL as seen by a guest, without a trailing slash. */
  readonly url: string;
  /** Method and path of every request, in order. */
  readonly requests: readonly string[];
  stop(): void;
}

export interface TestServerOptions {
  /** The directory whose files are served. */
  readonly directory?: string;
  /** A handler that runs first. If it returns undefined, the request is served from `directory`. */
  readonly respond?: (request: Request) => Response | Promise<Response> | undefined;
  readonly tls?: PemCertKeyPair;
  readonly port?: number;
}

export function startTestHttpServer(options: TestServerOptions): TestServer {
  const requests: string[] = [];
  const server = Bun.serve({
    port: options.port ?? 0,
    hostname: "0.0.0.0",
    ...(options.tls === undefined ? {} : { tls: options.tls }),
    fetch: async (request) => {
      const path = decodeURIComponent(new URL(request.url).pathname);
      requests.push(`${request.method} ${path}`);
      const response = await options.respond?.(request);
      if (response !== undefined) return response;
      if (options.directory === undefined || path.includes("..")) return new Response("not found\n", { status: 404 });
      const file = Bun.file(`${options.directory}${path}`);
      return (await file.exists()) ? new Response(file) : new Response("not found\n", { status: 404 });
    },
  });
  const port = server.port ?? 0;
  return {
    port,
    url: `${options.tls === undefined ? "http" : "https"}://${QEMU_HOST_ADDRESS}:${port}`,
    requests,
    stop: () => {
      void server.stop(true);
    },
  };
}

export interface TestCa {
  readonly cert: string;
  readonly pair: PemCertKeyPair;
  server(names?: readonly string[], days?: number): Promise<PemCertKeyPair>;
}

export async function createTestCa(name = "corium test CA"): Promise<TestCa> {
  const pair = await createSimAuthority(name);
  return {
    cert: pair.cert,
    pair,
    server: (names = [QEMU_HOST_ADDRESS, "127.0.0.1", "localhost"], days = 30) =>
      issueSimCertificate(pair, { commonName: names[0] ?? QEMU_HOST_ADDRESS, sans: names }, days),
  };
}
