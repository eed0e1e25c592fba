/**
 * Tests registry logins with the real HTTP client, against local servers that simulate a registry and its token
 * service.
 */
import { afterAll, expect, test } from "bun:test";
import { realHttp } from "../../lib/host/http.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createLegacyServerCertificate } from "../../test/support/mint-server.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { registryHostsFilePath } from "../../render/outbound/passwords.ts";
import { testRegistryLogin } from "./try-login.ts";

const basic = (password: string): string => `Basic ${Buffer.from(`me:${password}`).toString("base64")}`;
const CORRECT_PASSWORD = "r1ght: wörd";
const pair = await createLegacyServerCertificate({ hostname: "localhost", nowMs: Date.now(), random: realRandom });
const servers: Bun.Server<undefined>[] = [];
afterAll(() => Promise.all(servers.map((server) => server.stop(true))));

/** Records each server and path that received a password. */
let credentialsSentTo: string[] = [];
type Handler = (isRight: boolean, hasLogin: boolean) => Response;
let handlers: { registry: Handler; tokens?: Handler };

function serve(name: "registry" | "tokens", isPlain = false): string {
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    ...(isPlain ? {} : { tls: { cert: pair.certificate, key: pair.privateKey } }),
    fetch(request) {
      const [{ pathname, search }, login] = [new URL(request.url), request.headers.get("authorization")];
      if (login !== null) credentialsSentTo.push(`${name} ${pathname}${search}`);
      return handlers[name]?.(login === basic(CORRECT_PASSWORD), login !== null) ?? status(500);
    },
  });
  servers.push(server);
  return `localhost:${server.port}`;
}
const [host, tokens, plain] = [serve("registry"), serve("tokens"), serve("tokens", true)];

const status = (code: number): Response => new Response("{}", { status: code });
const challenge = (text: string): Response =>
  new Response("{}", { status: 401, headers: { "www-authenticate": text } });
const wantsBasic: Handler = (isRight) => (isRight ? status(200) : challenge('Basic realm="site"'));
const wantsToken = (realm: string) => () => challenge(`Bearer realm="${realm}",service="shop"`);
const redirectElsewhere = (): Response => Response.redirect(`https://${tokens}/away`, 307);

async function login(password: string, served: typeof handlers, hasCa = true) {
  [credentialsSentTo, handlers] = [[], served];
  const { files } = fakeHost({
    files: { [registryHostsFilePath(host)]: `header.Authorization = "${basic(password)}"\n` },
  });
  const registry = { host, user: "me", ...(hasCa ? { ca: pair.certificate } : {}) };
  return [(await testRegistryLogin({ files, http: realHttp }, registry)).verdict, ...credentialsSentTo];
}

test("reports accepted or refused for a registry with Basic authentication", async () => {
  expect(await login(CORRECT_PASSWORD, { registry: wantsBasic })).toEqual(["accepted", "registry /v2/"]);
  expect(await login("wrong", { registry: wantsBasic })).toEqual(["refused", "registry /v2/"]);
});

test("logs in at the token service of a registry with Bearer authentication", async () => {
  const registry = wantsToken(`https://${tokens}/token`);
  const tokenRequest = "tokens /token?service=shop&account=me";
  expect(await login(CORRECT_PASSWORD, { registry, tokens: wantsBasic })).toEqual(["accepted", tokenRequest]);
  expect(await login("wrong", { registry, tokens: wantsBasic })).toEqual(["refused", tokenRequest]);
  expect(await login("wrong", { registry, tokens: () => status(403) })).toEqual(["refused", tokenRequest]);
  expect(await login(CORRECT_PASSWORD, { registry, tokens: () => status(429) })).toEqual(["unknown", tokenRequest]);
});

test("sends no password and reports unknown if none is requested or the connection is not safe", async () => {
  expect(await login("wrong", { registry: () => status(200) })).toEqual(["unknown"]);
  expect(await login(CORRECT_PASSWORD, { registry: wantsBasic }, false)).toEqual(["unknown"]);
  expect(await login(CORRECT_PASSWORD, { registry: wantsToken(`http://${plain}/token`) })).toEqual(["unknown"]);
  expect(
    await login(CORRECT_PASSWORD, { registry: redirectElsewhere, tokens: wantsToken(`https://${tokens}/token`) }),
  ).toEqual(["unknown"]);
});

test("does not send the password after a redirect, and does not count the 401 there as a refusal", async () => {
  const registry: Handler = (_, hasLogin) => (hasLogin ? redirectElsewhere() : challenge("Basic"));
  expect(await login(CORRECT_PASSWORD, { registry, tokens: wantsBasic })).toEqual(["unknown", "registry /v2/"]);
});
