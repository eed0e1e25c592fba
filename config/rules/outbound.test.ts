import { expect, test } from "bun:test";
import { AUTHORITY } from "../../test/fuzz/secrets.ts";
import { ruleCases } from "../../test/support/rule-cases.ts";
import { parseDocument } from "../load.ts";
import { redact } from "../redact.ts";

const single = (blocks: object): string => JSON.stringify({ role: "single", ...blocks });
const proxy = (more: object): string => single({ proxy: { https: "http://proxy:3128", ...more } });
const registry = (more: object): string => single({ registries: [{ host: "r.example.net", ...more }] });
const trust = (pem: string): string => single({ trust: { certificates: [pem] } });
const login = { user: "me", password: "open sesame" };

ruleCases([
  ["a file's name for a certificate", trust("/etc/ca.pem"), "value trust.certificates[0]"],
  ["a damaged certificate", trust(AUTHORITY.replace("MI", "XX")), "value trust.certificates[0]"],
  ["a second one that is cut off", trust(AUTHORITY + AUTHORITY.slice(0, 90)), "value trust.certificates[0]"],
  ["a key", trust(`${AUTHORITY}-----BEGIN PRIVATE KEY-----`), "compromised trust.certificates[0]"],
  ["a proxy for nothing", single({ proxy: { exceptions: ["a.net"] } }), "missing proxy.https"],
  ["a proxy without a scheme", proxy({ https: "proxy:3128" }), "value proxy.https"],
  ["a proxy's script", proxy({ https: "http://proxy/wpad.dat" }), "value proxy.https"],
  ["no such port", proxy({ http: "http://proxy:70000" }), "value proxy.http"],
  ["two exceptions in one", proxy({ exceptions: ["a.net,b.net"] }), "value proxy.exceptions[0]"],
  ["a star", proxy({ exceptions: ["*.a.net"] }), "value proxy.exceptions[0]"],
  ["too many", proxy({ exceptions: Array.from({ length: 257 }, (_, n) => `h${n}`) }), "value proxy.exceptions"],
  [
    "a password that k0s could not be started with",
    proxy({ ...login, password: "x".repeat(8193) }),
    "value proxy.password",
  ],
  ["a user alone", proxy({ user: "me" }), "missing proxy.password"],
  ["a password alone", registry({ password: "open sesame" }), "missing registries[0].user"],
  ["a user with a colon", registry({ ...login, user: "a:b" }), "value registries[0].user"],
  ["two passwords", registry({ ...login, passwordFrom: { file: "/a" } }), "conflict registries[0].passwordFrom"],
  [
    "the proxy's password from behind the proxy",
    proxy({ user: "me", passwordFrom: { file: "/a", url: "https://a.net/p" } }),
    "unknown-key proxy.passwordFrom.url",
  ],
  ["an address for a host", registry({ host: "https://r.net" }), "value registries[0].host"],
  ["a path for a host", registry({ host: "../k0s" }), "value registries[0].host"],
  ["a mirror with a quote", registry({ mirrors: ['https://m.net/"'] }), "value registries[0].mirrors[0]"],
  ["a host twice", single({ registries: [{ host: "a.net" }, { host: "A.net" }] }), "conflict registries[1].host"],
  [
    "a password over http",
    registry({ ...login, mirrors: ["http://r.example.net"] }),
    "conflict registries[0].mirrors[0]",
  ],
]);

test.each([
  ["proxy.https", proxy({ https: "http://me:sesame@proxy:3128" }), "passwordFrom"],
  ["registries[0].host", registry({ host: "me:sesame@r.example.net" }), "docker.io"],
  ["proxy.exceptions[0]", proxy({ exceptions: ["me:sesame@r.example.net"] }), "example.net"],
])("a password in the address of %s is refused, and not shown", (path, text, cure) => {
  const { findings } = parseDocument(text, { nowMs: 0 });
  expect(findings).toMatchObject([{ path, hint: expect.stringContaining(cure) }]);
  expect(JSON.stringify(findings)).not.toContain("sesame");
});

test("passwords are redacted", () => {
  const text = single({ proxy: { http: "http://p", ...login }, registries: [{ host: "r.net", ...login }] });
  const { document } = parseDocument(text, { nowMs: 0 });
  expect(document && redact(document)).toMatchObject({
    proxy: { password: "<secret:proxy.password>" },
    registries: [{ password: "<secret:registries[r.net].password>" }],
  });
});
