import { expect, test } from "bun:test";
import { once } from "node:events";
import { type RequestListener, createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { text } from "node:stream/consumers";
import { type ConnectionLimits, limitConnections, sendChunks } from "./connections.ts";

const REQUEST = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";

async function startServer(limits: ConnectionLimits, handle: RequestListener) {
  const server = createServer(handle);
  limitConnections(server, limits);
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    server,
    connect: () => connect((server.address() as AddressInfo).port, "127.0.0.1"),
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}

test("drops a connection above the limit, and still serves the others", async () => {
  using site = await startServer({ maxConnections: 1, idleTimeoutMs: 120_000 }, (_, response) => response.end("file"));
  const first = site.connect();
  await once(site.server, "connection");
  expect(await text(site.connect())).toBe("");
  first.write(REQUEST);
  expect(await text(first)).toEndWith("file");
});

test("closes an idle connection, but not an older one whose download is making progress", async () => {
  const idleTimeoutMs = 1000;
  let isIdleClosed = false;
  async function* produceChunks() {
    for (let isLast = false; !isLast; isLast = isIdleClosed) {
      yield Buffer.from(".");
      await Bun.sleep(10);
    }
    yield Buffer.from("end of file");
  }
  using site = await startServer({ maxConnections: 2, idleTimeoutMs }, (_, response) => {
    sendChunks(response, produceChunks(), idleTimeoutMs).catch(() => response.destroy());
  });
  const download = site.connect();
  download.write(REQUEST);
  await once(download, "readable");
  const body = text(download);
  expect(await text(site.connect())).toBe("");
  isIdleClosed = true;
  expect(await body).toContain("end of file");
});
