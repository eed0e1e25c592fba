import { afterAll, beforeAll, expect, test } from "bun:test";
import { type AddressInfo, connect, createServer } from "node:net";
import type { ProxySettings } from "../core/ports.ts";
import { payloadFromBytes } from "../archive/archive.ts";
import { collectStream } from "../archive/stream.ts";
import { Secret } from "../core/secret.ts";
import { createLegacyServerCertificate } from "../../test/support/mint-server.ts";
import { realClock } from "./clock.ts";
import { realHttp } from "./http.ts";
import { selectProxyUrl } from "./http-proxy.ts";
import { realRandom } from "./random.ts";
import { openS3Bucket } from "./s3.ts";

const PASSWORD = "p@ss: /wörd%";
const pair = await createLegacyServerCertificate({ hostname: "localhost", nowMs: Date.now(), random: realRandom });
const server = Bun.serve({
  port: 0,
  hostname: "127.0.0.1",
  tls: { cert: pair.certificate, key: pair.privateKey },
  fetch: ({ headers }) => new Response(headers.has("proxy-authorization") ? "told the password" : "here"),
});
const url = `https://localhost:${server.port}`;

const proxyRequests: string[] = [];
/** This proxy forwards every tunnel to `server`. */
const tunnel = createServer((client) =>
  client
    .on("error", () => {})
    .once("data", (bytes) => {
      const head = bytes.toString();
      proxyRequests.push(head.split(" HTTP/")[0] ?? "");
      if (!head.includes(Buffer.from(`site\\me:${PASSWORD}`).toString("base64"))) {
        return void client.end("HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n");
      }
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      client.pipe(connect(server.port ?? 0, "127.0.0.1").on("error", () => {})).pipe(client);
    }),
);
beforeAll(() => new Promise<void>((resolve) => tunnel.listen(0, "127.0.0.1", resolve)));
afterAll(() => Promise.all([server.stop(true), tunnel.close()]));

function proxyWith(password: string, exceptions: readonly string[] = []): ProxySettings {
  const { port } = tunnel.address() as AddressInfo;
  const address = `http://site%5Cme:${encodeURIComponent(password)}@127.0.0.1:${port}`;
  return { https: new Secret("proxy.https", address), exceptions };
}

async function get(proxy: ProxySettings, trust: object = { trust: pair.certificate }) {
  proxyRequests.length = 0;
  const response = await realHttp({ url, timeoutMs: 20_000, maxBytes: 100, proxy, ...trust });
  return [response.ok ? new TextDecoder().decode(response.value.body) : response.error.message, ...proxyRequests];
}

const CONNECT = `CONNECT localhost:${server.port}`;

test("a request uses the proxy unless its host is an exception", async () => {
  expect(await get(proxyWith(PASSWORD))).toEqual(["here", CONNECT]);
  expect(await get(proxyWith(PASSWORD, ["localhost"]))).toEqual(["here"]);
});

test("the certificate at the far end of the tunnel is verified", async () => {
  expect(await get(proxyWith(PASSWORD), {})).toEqual([expect.stringContaining("is not trusted"), CONNECT]);
});

test("reports a wrong proxy password without printing it", async () => {
  const expectedMessage = expect.stringMatching(
    /^the proxy 127\.0\.0\.1:\d+ requires a valid user and password \(HTTP 407\)$/,
  );
  expect(await get(proxyWith("wrong"))).toEqual([expectedMessage, CONNECT]);
});

test("S3 requests use the proxy too", async () => {
  proxyRequests.length = 0;
  const key = { bucket: "b", accessKeyId: "a", secretAccessKey: new Secret("key", "s"), clock: realClock };
  const bucket = openS3Bucket({ endpoint: url, ...key, trust: pair.certificate, proxy: proxyWith(PASSWORD) });
  expect(String(await collectStream(bucket.get("k", 20_000)))).toBe("here");
  expect(await bucket.put("k", payloadFromBytes(Buffer.from("there")), 20_000)).toMatchObject({ ok: true });
  expect(proxyRequests).toEqual([CONNECT, CONNECT]);
});

test.each([
  ["https://example.net", "example.net", false],
  ["https://a.EXAMPLE.net:8443", "example.net", false],
  ["https://badexample.net", "example.net", true],
  ["https://example.net", ".example.net", true],
  ["https://a.example.net", ".example.net", false],
  ["https://10.1.2.3", "10.0.0.0/8", false],
  ["https://11.1.2.3", "10.0.0.0/8", true],
  ["https://10.1.2.3", "10.1.2.4", true],
  ["https://[fd00::5]", "fd00:0::/64", false],
  ["https://[fd00::5]", "10.0.0.0/8", true],
  ["https://192.0.2.9", "example.org", false],
  ["http://example.net", "example.org", false],
])(
  "%s with the exception %s, on 192.0.2.2/24 with an https proxy, uses the proxy: %p",
  (address, exception, usesProxy) => {
    expect(selectProxyUrl(new URL(address), proxyWith("x", [exception]), ["192.0.2.2/24"]) !== undefined).toBe(
      usesProxy,
    );
  },
);
