/** Tests the limits of the TLS and Unix socket listeners on real sockets, with short timeouts. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { connect as connectTcp } from "node:net";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";

import { realClock } from "../../lib/host/clock.ts";
import { realRandom } from "../../lib/host/random.ts";
import { validateNewOperatorCa } from "../../lib/pki/authority.ts";
import { issueClientCertificate, createOperatorCa } from "../../lib/pki/issue.ts";
import { createLegacyServerCertificate } from "../../test/support/mint-server.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { createInMemoryState } from "../../state/open.ts";
import { createAuthenticator } from "./caller.ts";
import { createConnectionRegistry } from "./connections.ts";
import type { RequestHandler } from "./http-server.ts";
import type { ApiListener } from "./listener.ts";
import { listenOnSocket, listenOnTls } from "./listener.ts";
import { jsonResponse } from "./problem.ts";
import { toFetchResponse } from "./response.ts";

const HEAD_MS = 700;
const IDLE_MS = 2_500;
const state = createInMemoryState();
const directory = mkdtempSync(join(tmpdir(), "corium-listener-"));
let listener: ApiListener;
let alice: CertificateAndKey;
let cancelled = 0;
let waiting = 0;
const disk = { isFree: Promise.withResolvers<void>(), takenBytes: 0 };

const handle: RequestHandler = async (request, requestContext) => {
  const { pathname } = new URL(request.url);
  if (pathname === "/stream") {
    const pull = (controller: ReadableStreamDefaultController): void => controller.enqueue(new Uint8Array(65_536));
    const cancel = (): void => void (cancelled += 1);
    return new Response(new ReadableStream({ pull, cancel }, { highWaterMark: 0 }));
  }
  if (pathname === "/quiet") return new Response(new ReadableStream());
  if (pathname === "/wait") {
    waiting += 1;
    await new Promise<void>((resolve) => requestContext.signal().addEventListener("abort", () => resolve()));
    waiting -= 1;
  }
  if (pathname === "/slow-disk") {
    await requestContext.readBytes(Infinity, async ({ length }) => {
      await disk.isFree.promise;
      disk.takenBytes += length;
      return true;
    });
  }
  const body = request.method === "POST" ? await requestContext.readBody(1_000) : undefined;
  return toFetchResponse(
    jsonResponse(200, {
      path: pathname,
      caller: requestContext.caller.kind,
      body,
      connection: requestContext.connection,
    }),
  );
};

beforeAll(async () => {
  const nowMs = Date.now();
  const ca = await createOperatorCa({ commonName: "ops", nowMs, random: realRandom });
  alice = await issueClientCertificate({ authority: ca, name: "alice", role: "admin", nowMs, random: realRandom });
  const authority = validateNewOperatorCa(ca.certificate, nowMs);
  if (!authority.ok) throw new Error(authority.error.message);
  const { pem, fingerprint } = authority.value;
  state.claim.record({ operatorCA: pem, fingerprint, atMs: nowMs, by: "enroll" });
  const server = await createLegacyServerCertificate({ hostname: "n1", nowMs, random: realRandom });
  listener = await listenOnTls({
    port: 0,
    address: "127.0.0.1",
    certificate: server.certificate,
    privateKey: server.privateKey,
    authenticate: createAuthenticator(state, realClock),
    handle,
    limits: {
      headMs: HEAD_MS,
      bodyMs: 700,
      idleMs: IDLE_MS,
      slowReaderMs: 700,
      connections: 12,
      keptForAuthenticated: 4,
      inFlightPerClient: 3,
    },
  });
});
afterAll(async () => {
  await listener.close();
  rmSync(directory, { recursive: true });
});

function client(credentials?: CertificateAndKey, port = listener.port): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const socket = connect({
      host: "127.0.0.1",
      port,
      rejectUnauthorized: false,
      ...(credentials === undefined ? {} : { cert: credentials.certificate, key: credentials.privateKey }),
    });
    socket.on("error", reject);
    socket.once("secureConnect", () => resolve(socket));
  });
}

/** Reads until the peer closes the connection or the text matches `enough`. */
function readAll(socket: Socket, enough?: RegExp): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    socket.on("data", (chunk) => {
      text += chunk.toString("latin1");
      if (enough?.test(text) === true) resolve(text);
    });
    socket.on("error", () => resolve(text));
    socket.on("close", () => resolve(text));
  });
}

/** Counts the time in short sleeps, because the listener's timeouts also pause while the process is stalled. */
async function closesWithin(socket: Socket, ms: number): Promise<boolean> {
  const closed = readAll(socket).then(() => true);
  for (let waitedMs = 0; waitedMs < ms; waitedMs += 50) {
    if ((await Promise.race([closed, Bun.sleep(50)])) === true) return true;
  }
  return false;
}

const get = (path: string): string => `GET ${path} HTTP/1.1\r\nhost: n\r\n\r\n`;

describe("callers", () => {
  test("serves an empty Host header and an absolute target, and identifies callers with and without a certificate", async () => {
    const known = await client(alice);
    known.write("GET /a HTTP/1.1\r\nhost: \r\n\r\n");
    expect(await readAll(known, /\}\n/)).toContain('"caller":"operator"');
    known.destroy();
    const stranger = await client();
    stranger.write("GET https://elsewhere:1/a//b HTTP/1.1\r\nhost: x\r\n\r\n");
    expect(await readAll(stranger, /\}\n/)).toContain('"path":"/a//b","caller":"refused"');
    stranger.destroy();
  });

  test("responds to a client that half-closes after its request, and notices when a waiting client leaves", async () => {
    const quick = await client(alice);
    quick.end(get("/a"));
    expect(await readAll(quick)).toContain('"path":"/a"');
    const patient = await client(alice);
    patient.end(get("/wait"));
    await readAll(patient);
    while (waiting > 0) await Bun.sleep(10);
  });
});

describe("unusual requests", () => {
  const statusesOf = async (sent: string, enough?: RegExp): Promise<readonly string[]> => {
    const socket = await client(alice);
    socket.write(sent);
    const text = await readAll(socket, enough);
    socket.destroy();
    return text.match(/(?<=^HTTP\/1\.1 )\d+/gm) ?? [];
  };
  const POST = "POST /x HTTP/1.1\r\nhost: n\r\n";

  test("responds to a valid request before refusing the garbage that follows it", async () => {
    expect(await statusesOf(`${POST}content-length: 2\r\n\r\n{}garbage\r\n\r\n`)).toEqual(["200", "400"]);
    const badChunk = `${POST}transfer-encoding: chunked\r\n\r\nzz\r\n`;
    expect(await statusesOf(badChunk)).toEqual(["400"]);
    expect(await statusesOf(get("/a") + badChunk)).toEqual(["200", "400"]);
  });

  test("sends the response headers of a stream that has no data yet", async () => {
    expect(await statusesOf(get("/quiet"), /\r\n\r\n/)).toEqual(["200"]);
  });

  test.each(["connection: upgrade\r\nupgrade: h2c", "expect: more"])(
    "ignores an unsupported request header: %j",
    async (header) => {
      expect(await statusesOf(`GET /a HTTP/1.1\r\nhost: n\r\n${header}\r\n\r\n`, /\}\n/)).toEqual(["200"]);
    },
  );
});

describe("deadlines", () => {
  test("close a stalled handshake, incomplete headers and an idle connection", async () => {
    const raw = connectTcp(listener.port, "127.0.0.1");
    const half = await client();
    half.write("GET / HT");
    const idle = await client(alice);
    const closed = await Promise.all([
      closesWithin(raw, HEAD_MS + 1_200),
      closesWithin(half, HEAD_MS + 1_500),
      closesWithin(idle, IDLE_MS + 1_500),
    ]);
    expect(closed).toEqual([true, true, true]);
  }, 120_000);

  test("do not include the runtime's keep-alive timeout, which is shorter than the idle limit", async () => {
    const socket = await client(alice);
    socket.write(get("/a"));
    const response = await readAll(socket, /\}/);
    socket.destroy();
    expect(response).toMatch(/^connection: keep-alive/im);
    expect(response).not.toMatch(/^keep-alive: timeout/im);
  });

  test("do not disconnect clients because the daemon itself was stalled", async () => {
    const [head, body] = [await client(alice), await client(alice)];
    head.write("GET /a HT");
    body.write("POST /b HTTP/1.1\r\nhost: n\r\ncontent-length: 3\r\n\r\na");
    const plain = connectTcp(listener.port, "127.0.0.1");
    await Bun.sleep(HEAD_MS / 10);
    Bun.sleepSync(HEAD_MS * 3);
    await Bun.sleep(HEAD_MS / 10);
    const lateHandshake = connect({ socket: plain, rejectUnauthorized: false });
    lateHandshake.write(get("/c"));
    head.write("TP/1.1\r\nhost: n\r\n\r\n");
    body.write("bc");
    const sockets = [head, body, lateHandshake];
    expect(await Promise.all(sockets.map((socket) => readAll(socket, /\}\n/)))).toEqual([
      expect.stringContaining('"path":"/a"'),
      expect.stringContaining('"value":"abc"'),
      expect.stringContaining('"path":"/c"'),
    ]);
    for (const socket of sockets) socket.destroy();
  }, 120_000);

  test("stop applying the handshake timeout once the handshake is done", async () => {
    const socket = await client(alice);
    socket.write(get("/wait"));
    await Bun.sleep(HEAD_MS * 2);
    expect(waiting).toBe(1);
    socket.destroy();
  });

  test("report a body timeout before closing the connection", async () => {
    const socket = await client(alice);
    socket.write("POST /x HTTP/1.1\r\nhost: n\r\ncontent-length: 100\r\n\r\nabc");
    const text = await readAll(socket);
    expect(text).toContain('"error":"timeout"');
    expect(text.toLowerCase()).toContain("connection: close");
  });

  test("cancel a stream whose client reads nothing", async () => {
    const socket = await client(alice);
    socket.pause();
    socket.write(get("/stream"));
    const started = performance.now();
    while (cancelled === 0 && performance.now() - started < 8_000) await Bun.sleep(50);
    expect(cancelled).toBe(1);
    socket.destroy();
  }, 120_000);
});

test.each([
  [Buffer.from("\ufeffcafé", "utf16le"), '"value":"café"'],
  [Buffer.from("café", "latin1"), '"error":"not-utf8"'],
])("decodes a body like a user's file (%#)", async (body, expected) => {
  const socket = await client(alice);
  socket.write(`POST /x HTTP/1.1\r\nhost: n\r\ncontent-length: ${body.length}\r\n\r\n`);
  socket.write(body);
  expect(Buffer.from(await readAll(socket, /\}\n/), "latin1").toString()).toContain(expected);
  socket.destroy();
});

describe("size limits", () => {
  test("counts a body while it streams, with or without Content-Length", async () => {
    const known = await client(alice);
    known.write(`POST /x HTTP/1.1\r\nhost: n\r\ncontent-length: 2000\r\n\r\n${"x".repeat(2_000)}`);
    expect(await readAll(known, /\}\n/)).toContain('"error":"too-large"');
    known.destroy();
    const chunked = await client(alice);
    chunked.write("POST /x HTTP/1.1\r\nhost: n\r\ntransfer-encoding: chunked\r\n\r\n");
    for (let at = 0; at < 40; at += 1) chunked.write(`400\r\n${"x".repeat(1_024)}\r\n`);
    expect(await readAll(chunked, /\}\n/)).toContain('"error":"too-large"');
    chunked.destroy();
  });

  test("refuses a long target, oversized headers and non-HTTP data with a specific status and reason", async () => {
    const withHeaders = (lines: string): string => `GET / HTTP/1.1\r\nhost: n\r\n${lines}\r\n`;
    const heads = [
      [get(`/${"y".repeat(17_000)}`), "414", "uri-too-long"],
      [get(`/a?b=${"y".repeat(30_000)}`), "414", "uri-too-long"],
      [withHeaders(`x: ${"y".repeat(17_000)}\r\n`), "431", "head-too-large"],
      [withHeaders(`x: ${"y".repeat(70_000)}\r\n`), "431", "head-too-large"],
      [withHeaders(`x: ${"y".repeat(400)}\r\n`.repeat(50)), "431", "head-too-large"],
      ["\u0000\u0001 junk\r\n\r\n", "400", "not-http"],
    ] as const;
    for (const [head, status, reason] of heads) {
      const socket = await client();
      socket.write(head);
      const [responseHead = "", body = ""] = (await readAll(socket)).split("\r\n\r\n");
      expect(responseHead).toStartWith(`HTTP/1.1 ${status} `);
      expect(responseHead).toContain(`content-length: ${body.length}\r\ncorium-version: `);
      expect(JSON.parse(body)).toEqual({ error: expect.any(String), reason });
    }
    const after = await client(alice);
    after.write(get("/a"));
    expect(await readAll(after, /\}\n/)).toContain("200 OK");
    after.destroy();
  });
});

describe("concurrency limits", () => {
  test("limits concurrent requests per client, exempts health, and notices disconnects", async () => {
    const sockets = await Promise.all(Array.from({ length: 3 }, () => client(alice)));
    for (const socket of sockets) socket.write(get("/wait"));
    while (waiting < 3) await Bun.sleep(20);
    const fourth = await client(alice);
    fourth.write(get("/a"));
    expect(await readAll(fourth, /\}\n/)).toContain("429");
    fourth.write(get("/v1/health"));
    expect(await readAll(fourth, /\}\n/)).toContain("200 OK");
    for (const socket of [...sockets, fourth]) socket.destroy();
    while (waiting > 0) await Bun.sleep(20);
  });

  test("keeps unauthenticated clients from taking reserved connections or evicting an operator", async () => {
    while (listener.connectionCount() > 0) await Bun.sleep(20);
    const operator = await client(alice);
    const strangers = await Promise.all(Array.from({ length: 20 }, () => client().catch(() => undefined)));
    await Bun.sleep(100);
    expect(listener.connectionCount()).toBeLessThanOrEqual(8);
    const more = await Promise.all(Array.from({ length: 6 }, () => client(alice)));
    for (const socket of [operator, ...more]) {
      socket.write(get("/a"));
      expect(await readAll(socket, /\}\n/)).toContain("200 OK");
    }
    expect(listener.connectionCount()).toBeLessThanOrEqual(12);
    for (const socket of [operator, ...more, ...strangers]) socket?.destroy();
  });
});

test("creates the Unix socket for root only, replacing one left by a dead daemon", async () => {
  const path = join(directory, "api.sock");
  writeFileSync(path, "left over");
  const local = await listenOnSocket({ path, handle });
  expect(statSync(path).mode & 0o777).toBe(0o600);
  const response = await fetch("http://localhost/a", { unix: path });
  expect(await response.text()).toContain('"caller":"local"');
  await local.close();
});

test("numbers connections in order across both listeners, and keeps the number for every request", async () => {
  const path = join(directory, "numbered.sock");
  const connections = createConnectionRegistry();
  const local = await listenOnSocket({ path, handle, connections });
  const server = await createLegacyServerCertificate({ hostname: "n1", nowMs: Date.now(), random: realRandom });
  const { certificate, privateKey } = server;
  const authenticate = createAuthenticator(state, realClock);
  const remote = await listenOnTls({
    port: 0,
    address: "127.0.0.1",
    certificate,
    privateKey,
    authenticate,
    handle,
    connections,
  });
  const numberOn = async (socket: Socket): Promise<number> => {
    socket.write(get("/a"));
    return Number(/"connection":(\d+)/.exec(await readAll(socket, /\}\n/))?.[1]);
  };
  const opened: Socket[] = [];
  for (const open of [() => connectTcp(path), () => client(alice, remote.port), () => connectTcp(path)]) {
    const socket = await open();
    opened.push(socket);
    const number = await numberOn(socket);
    expect([number, connections.last]).toEqual([opened.length, opened.length]);
    expect(await numberOn(socket)).toBe(number);
  }
  expect(await numberOn(opened[0] as Socket)).toBe(1);
  for (const socket of opened) socket.destroy();
  await Promise.all([local.close(), remote.close()]);
});

test("applies backpressure to a body that arrives faster than it is consumed", async () => {
  const [socket, part] = [await client(alice), Buffer.alloc(1024 * 1024)];
  socket.write(`PUT /slow-disk HTTP/1.1\r\nhost: n\r\ncontent-length: ${64 * part.length}\r\n\r\n`);
  const sent = (async () => {
    for (let count = 0; count < 64; count += 1) await new Promise((resolve) => socket.write(part, resolve));
    return "all is sent";
  })();
  expect(await Promise.race([sent, Bun.sleep(2_000)])).toBeUndefined();
  disk.isFree.resolve();
  await new Promise((resolve) => socket.once("data", resolve));
  socket.destroy();
  expect(disk.takenBytes).toBe(64 * part.length);
});
