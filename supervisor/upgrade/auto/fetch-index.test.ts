/**
 * Tests fetching the release index from a directory signed by `./dev publish` and served over real HTTPS on loopback.
 */
import { afterAll, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MAX_RELEASE_INDEX_BYTES } from "../../../lib/bundle/index-model.ts";
import { BUNDLE_KEYRING_FILE } from "../../../lib/bundle/model.ts";
import { realHttp } from "../../../lib/host/http.ts";
import { realRandom } from "../../../lib/host/random.ts";
import { writeSignedReleaseIndex } from "../../../iso/publish.ts";
import { formatError } from "../../../lib/core/app-error.ts";
import { SITE_CA_PATH } from "../../../lib/core/paths.ts";
import { createLegacyServerCertificate } from "../../../test/support/mint-server.ts";
import { createInMemoryState } from "../../../state/open.ts";
import { issueSigningCertificate as issue, type TestSigningCertificate } from "../../../test/support/signing-pki.ts";
import { type FakeProgram, fakeHost } from "../../../test/support/fake-host.ts";
import { DAY_MS, sampleListedRelease, createReleaseSigningKey } from "../../../test/support/releases.ts";
import { fetchAndCacheReleaseIndex } from "./fetch-index.ts";
import { readCachedReleaseIndex } from "./records.ts";

const NOW_MS = Date.UTC(2026, 5, 1);
const directory = mkdtempSync(join(tmpdir(), "corium-index-"));
const INDEX = join(directory, "index.json");
const [trustedSigner, untrustedSigner] = [await createReleaseSigningKey(), await createReleaseSigningKey()];
const site = await createLegacyServerCertificate({ hostname: "localhost", nowMs: Date.now(), random: realRandom });
const server = Bun.serve({
  port: 0,
  hostname: "127.0.0.1",
  tls: { cert: site.certificate, key: site.privateKey },
  fetch: ({ url }) =>
    /^\/(corium|mirror)\/index\.json$/.test(new URL(url).pathname) ||
    url.endsWith("/private/index.json?v=1&sig=a%2Bs3cret")
      ? new Response(readFileSync(INDEX))
      : new Response("no", { status: 404 }),
});
const origin = `https://localhost:${server.port}`;
const SOURCE = `${origin}/corium`;

for (const { file, ...release } of ["0.9.0", "1.1.0"].map((version) => sampleListedRelease(version))) {
  writeFileSync(join(directory, file), "");
  writeFileSync(join(directory, `${file}.json`), JSON.stringify(release));
}

function sign(atMs = NOW_MS, { privateKey, certificate } = trustedSigner): void {
  const [key, cert] = [join(directory, "key.pem"), join(directory, "cert.pem")];
  writeFileSync(key, privateKey);
  writeFileSync(cert, certificate);
  writeSignedReleaseIndex([directory, "--signing-key", key, "--signing-cert", cert], atMs);
}
const edit = (change: (text: string) => string): void => writeFileSync(INDEX, change(readFileSync(INDEX, "utf8")));

beforeEach(() => sign());
afterAll(async () => {
  await server.stop(true);
  rmSync(directory, { recursive: true });
});

/** Runs the real OpenSSL on copies of the fake host's files. */
const openssl: FakeProgram = async ({ argv, stdinText }, fake) => {
  const copied: string[] = [];
  for (const word of argv) {
    const text = word.startsWith("/") ? await fake.files.readText(word) : undefined;
    const copy = join(directory, `argument-${copied.length}`);
    if (text?.ok === true) writeFileSync(copy, text.value);
    copied.push(text?.ok === true ? copy : word);
  }
  const { exitCode, stderr } = Bun.spawnSync(copied, { stdin: Buffer.from(stdinText) });
  return { exitCode, stderr: stderr.toString() };
};

function open(trusted = trustedSigner.certificate) {
  const files = {
    [BUNDLE_KEYRING_FILE]: `${site.certificate}\n${trusted}`,
    [SITE_CA_PATH]: site.certificate,
  };
  const node = {
    host: fakeHost({ files, programs: { openssl }, http: realHttp, nowMs: NOW_MS }),
    state: createInMemoryState(),
  };
  const look = async (source = SOURCE): Promise<string> => {
    const index = await fetchAndCacheReleaseIndex(node, source, sampleListedRelease("1.0.0"));
    return index.ok
      ? index.value.releases.map(({ file }) => file).join()
      : `${index.error.code}: ${formatError(index.error)}`;
  };
  return { ...node, look };
}

test("stores the newer releases of a valid index, with or without a trailing slash in the source URL", async () => {
  const { look, state } = open();
  expect(await look()).toBe("corium-1.1.0-amd64.raucb");
  expect(await look(`${SOURCE}/`)).toBe("corium-1.1.0-amd64.raucb");
  expect(readCachedReleaseIndex(state, SOURCE)?.expiresAt).toBe("2026-07-01T00:00:00.000Z");
});

test("sends the query of the source URL, and keeps it out of errors and the database", async () => {
  const { look, state } = open();
  expect(await look(`${origin}/private?v=1&sig=a%2Bs3cret`)).toBe("corium-1.1.0-amd64.raucb");
  expect(state.meta.get("index")).not.toContain("s3cret");
  // The cached index outlives the token, so that a new token does not let an older index in.
  expect(readCachedReleaseIndex(state, `${origin}/private?sig=new`)).toBeDefined();
  const refused = await look(`${origin}/private?sig=wrong-s3cret`);
  expect(refused).toContain("/private/index.json responded with HTTP 404");
  expect(refused).not.toContain("s3cret");
});

test.each<[string, () => void, RegExp]>([
  [
    "unsigned",
    () => edit((text) => text.replace(/"signature": ".*"/, '"signature": ""')),
    /^index: .*not a signed release index/,
  ],
  ["no JSON", () => edit(() => "<html>"), /^index: .*not a signed release index/],
  ["signed by a stranger", () => sign(NOW_MS, untrustedSigner), /^index: .*does not trust/],
  [
    "given a later end",
    () => edit((text) => text.replace("2026-07-01", "2036-07-01")),
    /^index: .*the release index was modified/,
  ],
  ["expired", () => sign(NOW_MS - 30 * DAY_MS), /^index: .*the release index expired at 2026-06-01/],
  [
    "older than the last",
    () => sign(NOW_MS - 1),
    /^index: .*older than one that this node has already seen \(issued 2026-06-01/,
  ],
  ["from the future", () => sign(NOW_MS + 2 * DAY_MS), /^index: .*issue time in the future/],
  ["too large", () => edit((text) => text.padEnd(MAX_RELEASE_INDEX_BYTES + 1)), /^source: .*larger than 1048576 bytes/],
])("refuses an index that is %s and keeps the last valid one", async (_, corrupt, expectedError) => {
  const { look, state } = open();
  await look();
  const before = readCachedReleaseIndex(state, SOURCE);
  corrupt();
  expect(await look()).toMatch(expectedError);
  expect(readCachedReleaseIndex(state, SOURCE)).toEqual(before);
});

test("does not accept an expired index after the clock was set back", async () => {
  const { look, state } = open();
  state.meta.raiseTimeFloor(NOW_MS + 31 * DAY_MS);
  expect(await look()).toContain("the release index expired");
});

test("compares index issue dates separately for each source", async () => {
  const { look } = open();
  await look();
  sign(NOW_MS - DAY_MS);
  expect(await look(`${origin}/mirror`)).toBe("corium-1.1.0-amd64.raucb");
});

test("reports a missing index and a server that the site CA does not trust", async () => {
  const { look, host } = open();
  expect(await look(`${origin}/nothing`)).toMatch(/^source: .*\/nothing\/index.json responded with HTTP 404/);
  host.drop(SITE_CA_PATH);
  expect(await look()).toMatch(/^source: .*is not trusted/);
});

test("accepts an index of an earlier release, which has no certificates", async () => {
  edit((text) => JSON.stringify({ ...(JSON.parse(text) as object), certificates: undefined }));
  expect(await open().look()).toBe("corium-1.1.0-amd64.raucb");
});

const root = await issue("root", { isCa: true });
const intermediate = await issue("intermediate", { isCa: true, issuer: root });
const firstLeaf = await issue("releases", { issuer: root });
const otherRoot = await issue("root", { isCa: true });

describe("with a CA in the keyring", () => {
  type Chain = readonly TestSigningCertificate[];
  const fetchSignedBy = (chain: Chain, signedAtMs = NOW_MS): Promise<string> => {
    const certificate = chain.map((each) => each.certificate).join("");
    sign(signedAtMs, { privateKey: chain[0]?.privateKey ?? "", certificate });
    return open(firstLeaf.certificate + root.certificate).look();
  };

  test.each<[string, () => Promise<Chain>]>([
    ["a renewed certificate with a new key", async () => [await issue("releases", { issuer: root })]],
    ["an intermediate CA", async () => [await issue("releases", { issuer: intermediate }), intermediate]],
    [
      "a certificate that expired after signing",
      async () => [await issue("releases", { issuer: root, notAfterMs: NOW_MS - 1000 })],
    ],
  ])("accepts %s", async (_, createChain) => {
    expect(await fetchSignedBy(await createChain(), NOW_MS - DAY_MS)).toBe("corium-1.1.0-amd64.raucb");
  });

  test.each<[string, () => Promise<Chain>, string]>([
    ["another CA with the same name", async () => [await issue("x", { issuer: otherRoot }), otherRoot], "keyring"],
    ["a missing intermediate CA", async () => [await issue("x", { issuer: intermediate })], "append intermediate CAs"],
    ["an issuer that is no CA", async () => [await issue("x", { issuer: firstLeaf }), firstLeaf], "CN=releases"],
    ["an expired certificate", async () => [await issue("x", { issuer: root, notAfterMs: 1000 })], "has expired"],
    ["code signing only", async () => [await issue("x", { issuer: root, usages: ["codeSigning"] })], "key usage"],
    ["a trusted certificate after its own", async () => [await issue("x"), firstLeaf], "'CN=x' is not in the keyring"],
  ])("refuses %s, and names the cause", async (_, createChain, cause) => {
    const outcome = await fetchSignedBy(await createChain());
    expect(outcome).toMatch(/^index: .*does not trust/);
    expect(outcome).toContain(cause);
  });

  test("refuses a trusted certificate whose key did not sign the index", async () => {
    sign(NOW_MS, untrustedSigner);
    edit((text) => JSON.stringify({ ...(JSON.parse(text) as object), certificates: [firstLeaf.certificate] }));
    expect(await open(root.certificate).look()).toMatch(/^index: .*was modified, or signed with a key/);
  });
});
