/** Each case has the outcome that Go's crypto/tls gives, unless its name says otherwise. */
import { expect, test } from "bun:test";
import {
  issueTestCertificate as issue,
  presentChain,
  type TestCertificate,
} from "../../test/support/certificate-chain.ts";
import { startForwardProxy } from "../../test/support/forward-proxy.ts";
import { payloadFromBytes } from "../archive/archive.ts";
import { Secret } from "../core/secret.ts";
import type { CertificateAndKey } from "../pki/model.ts";
import { realClock } from "./clock.ts";
import { realHttp } from "./http.ts";
import { openS3Bucket } from "./s3.ts";

const root = await issue("root", { isCa: true });
const ca = await issue("issuing", { issuer: root, isCa: true });
const server = await issue("server", { issuer: ca });
const namesake = await issue("issuing", { issuer: root, isCa: true });
const expiredCa = await issue("expired", { issuer: root, isCa: true, days: [-9, -1] });
const expired = await issue("server", { issuer: ca, days: [-9, -1] });
const otherHost = await issue("server", { issuer: ca, hosts: ["other.example.net"] });
const commonNameOnly = await issue("localhost", { issuer: ca, hosts: [] });
const selfSigned = await issue("localhost", { hosts: [] });

/** Sends a download and an upload, each directly and through two proxies, and counts the requests that arrive. */
async function sendByEveryRoute(keys: CertificateAndKey, trusted: readonly TestCertificate[], host = "localhost") {
  const bodies: string[] = [];
  await using site = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    tls: { cert: keys.certificate, key: keys.privateKey },
    fetch: async (request) => new Response(String(bodies.push(await request.text()))),
  });
  const proxyCa = await issue("proxy CA", { issuer: root, isCa: true });
  const proxies = [
    await startForwardProxy(site.port ?? 0),
    await startForwardProxy(site.port ?? 0, presentChain(await issue("proxy", { issuer: proxyCa }), proxyCa)),
  ];
  const url = `https://${host}:${site.port}`;
  const trust = [...trusted, proxyCa].map(({ certificate }) => certificate).join("");
  const outcomes = new Set<string>();
  for (const via of [undefined, ...proxies]) {
    const outbound = { trust, ...(via && { proxy: { https: new Secret("proxy", via.url), exceptions: [] } }) };
    const login = { bucket: "b", accessKeyId: "a", secretAccessKey: new Secret("key", "s") };
    const bucket = openS3Bucket({ endpoint: url, ...login, ...outbound, clock: realClock });
    for (const result of [
      await realHttp({ url, timeoutMs: 60_000, maxBytes: 100, ...outbound }),
      await bucket.put("k", payloadFromBytes(Buffer.from("backup")), 60_000),
    ])
      outcomes.add(result.ok ? "ok" : result.error.code);
  }
  for (const proxy of proxies) proxy.close();
  const usedProxies = proxies.filter(({ requests }) => requests.length > 0).length;
  return { outcomes: [...outcomes], bodies, usedProxies };
}

const ALL_ARRIVED = ["", "backup", "", "backup", "", "backup"];

test.each([
  ["the root CA", presentChain(server, ca), root],
  ["only the issuing CA", presentChain(server, ca), ca],
  ["only the issuing CA, when the server also sends the root", presentChain(server, ca, root), ca],
  ["only the issuing CA, when the server sends no chain", presentChain(server), ca],
  ["only the server's own certificate", presentChain(server, ca), server],
])("accepts a server by trusting %s", async (_, keys, trusted) => {
  expect(await sendByEveryRoute(keys, [trusted])).toEqual({ outcomes: ["ok"], bodies: ALL_ARRIVED, usedProxies: 2 });
});

test.each([
  ["under a trusted root", presentChain(commonNameOnly, ca)],
  ["that is self-signed and trusted", presentChain(selfSigned)],
])("unlike Go, accepts a certificate without alternative names %s", async (_, keys) => {
  expect(await sendByEveryRoute(keys, [root, selfSigned])).toMatchObject({ outcomes: ["ok"], bodies: ALL_ARRIVED });
});

test("matches an IP address against the certificate's addresses only", async () => {
  const byAddress = presentChain(await issue("server", { issuer: ca, hosts: ["127.0.0.1"] }));
  expect(await sendByEveryRoute(byAddress, [ca], "127.0.0.1")).toMatchObject({ outcomes: ["ok"] });
  expect(await sendByEveryRoute(presentChain(server), [ca], "127.0.0.1")).toMatchObject({ outcomes: ["tls"] });
});

test.each([
  ["an unrelated CA", presentChain(server, ca, root), expiredCa, "tls"],
  ["another CA of the same name", presentChain(await issue("server", { issuer: namesake }), namesake), ca, "tls"],
  ["a signature that the trusted CA did not make", presentChain(await issue("s", { issuer: namesake }), ca), ca, "tls"],
  [
    "a sibling of the trusted server certificate",
    presentChain(await issue("server", { issuer: ca }), ca),
    server,
    "tls",
  ],
  ["an issuer that is not a CA", presentChain(await issue("child", { issuer: server }), server), server, "tls"],
  ["another host's name", presentChain(otherHost, ca), ca, "tls"],
  ["another host's name in a certificate that is itself trusted", presentChain(otherHost), otherHost, "tls"],
  ["no alternative names, under an issuing CA", presentChain(commonNameOnly, ca), ca, "tls"],
  [
    "no alternative names, in a certificate that is itself trusted",
    presentChain(commonNameOnly),
    commonNameOnly,
    "tls",
  ],
  ["an expired certificate", presentChain(expired, ca), ca, "tls-expired"],
  ["an expired certificate that is itself trusted", presentChain(expired), expired, "tls-expired"],
  ["an expired issuing CA", presentChain(await issue("server", { issuer: expiredCa })), expiredCa, "tls-expired"],
  ["a future certificate", presentChain(await issue("server", { issuer: ca, days: [1, 9] })), ca, "tls-not-yet-valid"],
])("sends no request to a server with %s", async (_, keys, trusted, code) => {
  expect(await sendByEveryRoute(keys, [trusted])).toEqual({ outcomes: [code], bodies: [], usedProxies: 2 });
});
