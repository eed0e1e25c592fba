/** The real HTTP client, and servers of the test's own that stand in for a registry and its token service. */
import { afterAll, expect, test } from "bun:test";
import { realHttp } from "../../lib/host/http.ts";
import { realRandom } from "../../lib/host/random.ts";
import { mintServer } from "../../test/support/mint-server.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { hostsFile } from "./passwords.ts";
import { tryLogin } from "./try-login.ts";

const basic = (password: string): string => `Basic ${Buffer.from(`me:${password}`).toString("base64")}`;
const RIGHT = "r1ght: wörd";
const pair = await mintServer({ hostname: "localhost", nowMs: Date.now(), random: realRandom });
const servers: Bun.Server<undefined>[] = [];
afterAll(() => Promise.all(servers.map((server) => server.stop(true))));

/** Who was sent a password, and with which path. */
let given: string[] = [];
type Answer = (isRight: boolean, hasLogin: boolean) => Response;
let answers: { registry: Answer; tokens?: Answer };

function serve(name: "registry" | "tokens", isPlain = false): string {
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    ...(isPlain ? {} : { tls: { cert: pair.certificate, key: pair.privateKey } }),
    fetch(request) {
      const [{ pathname, search }, login] = [new URL(request.url), request.headers.get("authorization")];
      if (login !== null) given.push(`${name} ${pathname}${search}`);
      return answers[name]?.(login === basic(RIGHT), login !== null) ?? status(500);
    },
  });
  servers.push(server);
  return `localhost:${server.port}`;
}
const [host, tokens, plain] = [serve("registry"), serve("tokens"), serve("tokens", true)];

const status = (code: number): Response => new Response("{}", { status: code });
const challenge = (text: string): Response =>
  new Response("{}", { status: 401, headers: { "www-authenticate": text } });
const wantsBasic: Answer = (isRight) => (isRight ? status(200) : challenge('Basic realm="site"'));
const wantsToken = (realm: string) => () => challenge(`Bearer realm="${realm}",service="shop"`);
const away = (): Response => Response.redirect(`https://${tokens}/away`, 307);

async function login(password: string, served: typeof answers, hasCa = true) {
  [given, answers] = [[], served];
  const { files } = fakeHost({ files: { [hostsFile(host)]: `header.Authorization = "${basic(password)}"\n` } });
  const registry = { host, user: "me", ...(hasCa ? { ca: pair.certificate } : {}) };
  return [(await tryLogin({ files, http: realHttp }, registry)).verdict, ...given];
}

test("a registry that wants the password itself", async () => {
  expect(await login(RIGHT, { registry: wantsBasic })).toEqual(["accepted", "registry /v2/"]);
  expect(await login("wrong", { registry: wantsBasic })).toEqual(["refused", "registry /v2/"]);
});

test("a registry with a token service", async () => {
  const registry = wantsToken(`https://${tokens}/token`);
  const asked = "tokens /token?service=shop&account=me";
  expect(await login(RIGHT, { registry, tokens: wantsBasic })).toEqual(["accepted", asked]);
  expect(await login("wrong", { registry, tokens: wantsBasic })).toEqual(["refused", asked]);
  expect(await login("wrong", { registry, tokens: () => status(403) })).toEqual(["refused", asked]);
  expect(await login(RIGHT, { registry, tokens: () => status(429) })).toEqual(["unknown", asked]);
});

test("nothing is proven, and no password sent, where none is asked for or the way is not safe", async () => {
  expect(await login("wrong", { registry: () => status(200) })).toEqual(["unknown"]);
  expect(await login(RIGHT, { registry: wantsBasic }, false)).toEqual(["unknown"]);
  expect(await login(RIGHT, { registry: wantsToken(`http://${plain}/token`) })).toEqual(["unknown"]);
  expect(await login(RIGHT, { registry: away, tokens: wantsToken(`https://${tokens}/token`) })).toEqual(["unknown"]);
});

test("the password does not follow a redirect, and the 401 there is no refusal", async () => {
  const registry: Answer = (_, hasLogin) => (hasLogin ? away() : challenge("Basic"));
  expect(await login(RIGHT, { registry, tokens: wantsBasic })).toEqual(["unknown", "registry /v2/"]);
});
