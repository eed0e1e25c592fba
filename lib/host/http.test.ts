import { afterAll, beforeAll, expect, jest, test } from "bun:test";

import { Secret } from "../core/secret.ts";
import { createLegacyServerCertificate } from "../../test/support/mint-server.ts";
import type { CertificateAndKey } from "../pki/model.ts";
import { fetchErrorToAppError, realHttp } from "./http.ts";
import { realRandom } from "./random.ts";

const DAY_MS = 86_400_000;
const seen: { path: string; authorization: string | null; test: string | null }[] = [];
const servers: Bun.Server<undefined>[] = [];
let trusted: CertificateAndKey;
let https = "";
let other = "";
let http = "";

function serve(tls?: CertificateAndKey): string {
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    ...(tls === undefined ? {} : { tls: { cert: tls.certificate, key: tls.privateKey } }),
    async fetch(request) {
      const { pathname } = new URL(request.url);
      seen.push({
        path: pathname,
        authorization: request.headers.get("authorization"),
        test: request.headers.get("x-test"),
      });
      if (pathname === "/to-http") return Response.redirect(`${http}/plain`, 302);
      if (pathname === "/to-other") return Response.redirect(`${other}/there`, 307);
      if (pathname === "/loop") return Response.redirect(`${https}/loop`, 302);
      if (pathname === "/big") return new Response("x".repeat(100_000));
      if (pathname === "/huge") return new Response(Buffer.alloc(30_000_000));
      if (pathname === "/slow") await Bun.sleep(5_000);
      if (pathname === "/missing") return new Response("no", { status: 404 });
      return new Response(`body of ${pathname}`);
    },
  });
  servers.push(server);
  return `${tls === undefined ? "http" : "https"}://localhost:${server.port}`;
}

beforeAll(async () => {
  trusted = await createLegacyServerCertificate({ hostname: "localhost", nowMs: Date.now(), random: realRandom });
  https = serve(trusted);
  other = serve(trusted);
  http = serve();
});
afterAll(() => Promise.all(servers.map((server) => server.stop(true))));

const get = async (url: string, more: Partial<Parameters<typeof realHttp>[0]> = {}) => {
  const result = await realHttp({ url, timeoutMs: 60_000, maxBytes: 10_000, trust: trusted.certificate, ...more });
  return result.ok
    ? { status: result.value.status, text: new TextDecoder().decode(result.value.body), url: result.value.url }
    : { code: result.error.code, message: result.error.message };
};

test("treats any HTTP status as a successful response", async () => {
  expect(await get(`${https}/a`)).toEqual({ status: 200, text: "body of /a", url: `${https}/a` });
  expect(await get(`${https}/missing`)).toMatchObject({ status: 404 });
});

test("fails without an exception and without the value if a header is invalid", async () => {
  for (const value of ["hidden\nline", "hidden €"]) {
    expect(await get(`${https}/a`, { headers: { "x-test": value } })).toEqual({
      code: "protocol",
      message: `a header for ${https}/a has a character that HTTP does not allow`,
    });
  }
});

test("refuses an untrusted certificate unless the content is pinned", async () => {
  const { trust: _trust, ...bare } = { url: `${https}/a`, timeoutMs: 60_000, maxBytes: 10_000, trust: undefined };
  const refused = await realHttp(bare);
  expect(refused).toMatchObject({ error: { code: "tls", hint: expect.stringContaining("captive portal") } });
  expect((await realHttp({ ...bare, isPinned: true })).ok).toBe(true);
  // Trust settings apply to one request only and do not affect the next.
  const again = await realHttp(bare);
  expect(!again.ok && again.error.code).toBe("tls");
});

test("reports a certificate that is not valid yet with its own code, because the clock may be wrong", async () => {
  const future = await createLegacyServerCertificate({
    hostname: "localhost",
    nowMs: Date.now() + 30 * DAY_MS,
    random: realRandom,
  });
  expect(await get(`${serve(future)}/a`, { trust: future.certificate })).toMatchObject({ code: "tls-not-yet-valid" });
});

test("plain http is refused, also behind a redirect, unless the content is pinned", async () => {
  expect(await get(`${http}/a`)).toMatchObject({ code: "protocol" });
  expect(await get(`${https}/to-http`)).toMatchObject({ code: "redirect" });
  expect(await get(`${https}/to-http`, { isPinned: true })).toMatchObject({ status: 200, text: "body of /plain" });
  expect(await get(`${https}/loop`)).toMatchObject({ code: "redirect" });
});

test("the bearer and the headers are dropped when redirected to another host", async () => {
  seen.length = 0;
  const bearer = new Secret("token", "s3cret");
  expect(await get(`${https}/to-other`, { bearer, headers: { "x-test": "1" } })).toMatchObject({ status: 200 });
  expect(seen).toEqual([
    { path: "/to-other", authorization: "Bearer s3cret", test: "1" },
    { path: "/there", authorization: null, test: null },
  ]);
});

test("returns distinct codes for an oversized body, a timeout, a refused connection and a DNS failure", async () => {
  expect(await get(`${https}/big`)).toMatchObject({ code: "too-large" });
  expect(await get(`${https}/slow`, { timeoutMs: 300 })).toMatchObject({ code: "timeout" });
  expect(await get("https://localhost:1/a")).toMatchObject({ code: "refused" });
  // The resolver rejects a label of more than 63 characters itself, so no DNS query leaves this machine.
  expect(await get(`https://${"n".repeat(64)}.invalid/a`)).toMatchObject({ code: "dns" });
  expect(await get("not a url")).toMatchObject({ code: "protocol" });
});

test("describes a powered-off machine as unreachable, not as refusing the connection", () => {
  const url = new URL("https://192.0.2.77:6443/version");
  for (const code of ["EHOSTUNREACH", "ENETUNREACH"]) {
    const { message, ...error } = fetchErrorToAppError(url, Object.assign(new TypeError(code), { code }));
    // The code stays `refused`, because this failure is just as temporary.
    expect(error.code).toBe("refused");
    expect(message).toBe(`${url.href} is unreachable: the host is down or there is no route to it`);
  }
});

test("errors never include a URL's query or password", async () => {
  const failed = await get("https://user:pw@localhost:1/a?token=s3cret");
  expect(JSON.stringify(failed)).not.toContain("s3cret");
  expect(JSON.stringify(failed)).not.toContain("pw@");
  expect(JSON.stringify(await get(`${https}/loop?token=s3cret`))).not.toContain("s3cret");
  expect(JSON.stringify(await get("s3cret"))).not.toContain("s3cret");
});

test("acceptsAnyName skips the check of the server's name, but not that of its issuer", async () => {
  const stranger = await createLegacyServerCertificate({ hostname: "other", nowMs: Date.now(), random: realRandom });
  const url = serve(stranger);
  const exclusive = { trust: stranger.certificate, isTrustExclusive: true } as const;
  expect(await get(url, { ...exclusive, acceptsAnyName: true })).toMatchObject({ status: 200 });
  expect(await get(url, exclusive)).toMatchObject({ code: "tls" });
  expect(await get(https, { ...exclusive, acceptsAnyName: true })).toMatchObject({ code: "tls" });
});

test("does not follow a redirect for a POST", async () => {
  const from = seen.length;
  const request = {
    url: `${https}/to-other`,
    post: '{"a":1}',
    trust: trusted.certificate,
    isTrustExclusive: true,
  } as const;
  const response = await realHttp({ ...request, timeoutMs: 30_000, maxBytes: 1_000 });
  expect(response.ok && response.value.url).toBe(request.url);
  expect(seen.slice(from).map(({ path }) => path)).toEqual(["/to-other"]);
});

test("time that the caller spends on a chunk does not count toward the timeout", async () => {
  let received = 0;
  const take = async (bytes: Uint8Array) => {
    if (received === 0) jest.advanceTimersByTime(61_000);
    received += bytes.length;
    return true;
  };
  jest.useFakeTimers();
  const response = await realHttp({ url: `${http}/huge`, isPinned: true, timeoutMs: 60_000, maxBytes: 1e8, take });
  jest.useRealTimers();
  expect([response.ok, received]).toEqual([true, 30_000_000]);
}, 60_000);

test("does not buffer the body of an error response during a streamed download", async () => {
  const response = await realHttp({
    url: `${http}/missing`,
    isPinned: true,
    timeoutMs: 60_000,
    maxBytes: 99,
    take: async () => true,
  });
  expect(response).toMatchObject({ value: { status: 404, body: new Uint8Array() } });
});
