import { expect, test } from "bun:test";
import { parseDocument } from "../config/load.ts";
import { Secret } from "../lib/core/secret.ts";
import { makeDocument } from "../test/support/document-fixture.ts";
import { type RenderHashInputs, hashRenderInputs, computeSecretFingerprints } from "./input-hash.ts";
import { RENDER_VERSION } from "./render-version.ts";

const addon = (name: string) => ({ name, chart: `oci://r.example.com/${name}`, namespace: "default" });
const inputs = (more: Partial<RenderHashInputs> = {}): RenderHashInputs => ({
  document: makeDocument({ addons: [addon("a"), addon("b")] }),
  secrets: {},
  fingerprintKey: "key",
  addresses: { nodeIp: "192.0.2.2" },
  hostname: "c1",
  k0sVersion: "v1.36.3+k0s.2",
  ...more,
});
const secret = (field: string, text: string) =>
  computeSecretFingerprints(new Map([[field, new Secret(field, text)]]), "key");

test("reordering a named list or spelling out a default gives the same hash", () => {
  const reordered = makeDocument({ addons: [addon("b"), addon("a")] });
  expect(hashRenderInputs(inputs({ document: reordered }))).toBe(hashRenderInputs(inputs()));
  const spelt = {
    ...inputs().document,
    backup: { enabled: false, schedule: "daily", path: "/var/corium/backups", keep: 7 },
  };
  expect(hashRenderInputs(inputs({ document: spelt }))).toBe(hashRenderInputs(inputs()));
});

const PROXY = "proxy: {https: 'http://p:3128'";
const KEY = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${"A".repeat(43)}`;
const BUNDLE = `images: [{name: a, sha256: ${"ab".repeat(32)}`;

test.each([
  [`${PROXY}, exceptions: ['2001:db8::1', a.net]}`, `${PROXY}, exceptions: [A.net, '2001:DB8:0::1', a.net]}`],
  [`${PROXY}, user: me, password: sesame}`, `${PROXY}, user: me, password: "sesame\\n"}`],
  [
    "links: [{match: eno1, routes: [{to: 10.1.0.0/16}, {to: 10.2.0.0/16}]}]",
    "links: [{match: eno1, routes: [{to: 10.2.0.0/16, metric: 100}, {to: 10.1.0.7/16}]}]",
  ],
  [`${BUNDLE}, url: 'http://d.lan/a'}]`, `${BUNDLE}, url: 'http://D.lan:80/a'}]`],
  ["logs: {upload: 'https://l.lan'}", "logs: {upload: 'HTTPS://L.lan:443/'}"],
  [`access: {ssh: [${KEY} ann]}`, `access: {ssh: ["${KEY}\\tann\\r\\n"]}`],
])("%s has the same hash as %s", (one, other) => {
  const hashes = [one, other].map((blocks) => {
    const { document, findings } = parseDocument(`role: single\n${blocks}`, { nowMs: 0 });
    expect(findings).toEqual([]);
    return document && hashRenderInputs(inputs({ document }));
  });
  expect(hashes[1]).toBe(hashes[0] ?? "no document");
});

test("every input affects the hash", () => {
  const others: Partial<RenderHashInputs>[] = [
    { document: makeDocument({ addons: [addon("a")] }) },
    { secrets: secret("ha.authPassFrom", "x") },
    { addresses: { nodeIp: "192.0.2.3" } },
    { hostname: "c2" },
    { k0sVersion: "v1.36.4+k0s.0" },
    { isHandedOver: true },
    { renderVersion: RENDER_VERSION + 1 },
  ];
  const hashes = new Set([inputs(), ...others.map(inputs)].map(hashRenderInputs));
  expect(hashes.size).toBe(others.length + 1);
});

test("a rotated secret changes the hash, but a first-boot secret does not", () => {
  const hash = (field: string, text: string) => hashRenderInputs(inputs({ secrets: secret(field, text) }));
  expect(hash("ha.authPassFrom", "a")).not.toBe(hash("ha.authPassFrom", "b"));
  expect(hash("join.tokenFrom", "a")).toBe(hashRenderInputs(inputs()));
  expect(hash("luks[data].passphraseFrom", "a")).toBe(hashRenderInputs(inputs()));
});
