/**
 * Tests uploading, listing and removing image bundles. The client, TLS and API are real, and the machine is in memory.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { MAX_UPLOAD_REQUEST_BYTES } from "../../api/wire.ts";
import { K0S_IMAGES_DIR, INCOMING_IMAGES_DIRECTORY } from "../../k0s/paths.ts";
import { RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { imageBundlePath } from "../../lib/images/bundle.ts";
import { fakeApi, operatorCaller } from "../support/fake-api.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { dockerArchiveFiles, fakeImageBundlePrograms, packArchive, sampleImageBundle } from "../support/fake-images.ts";
import { sampleListedRelease } from "../support/releases.ts";
import { type CctlResult, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const PLAIN = "role: single\nnode: {name: n1}\n";
const shop = sampleImageBundle("shop-1-2", "x".repeat(MAX_UPLOAD_REQUEST_BYTES + 1000));

let operator: FakeHost;
let node: StoryNode;
let directory: string;
let file: string;
const cctl = (...argv: string[]): Promise<CctlResult> => runCctl(operator, ["--yes", ...argv]);
const push = (): Promise<CctlResult> => cctl("images", "push", node.address, file, "-o", "json");
const listed = async (): Promise<unknown> =>
  JSON.parse((await cctl("images", "list", node.address, "-o", "json")).out).bundles;
function apply(text: string): Promise<CctlResult> {
  operator.put("/node.yaml", text);
  return cctl("apply", node.address, "--file", "/node.yaml");
}

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "corium-images-"));
  file = join(directory, "Shop_1.2.tar");
  writeFileSync(file, shop.content);
  operator = fakeHost({ nowMs: Date.now(), files: { "/node.yaml": PLAIN } });
  node = await startStoryNode();
  Object.assign(node.services, { isInstalled: true });
  for (const [name, program] of Object.entries(fakeImageBundlePrograms)) node.machine.programs.set(name, program);
  await cctl("pki", "init");
  await cctl(
    "enroll",
    node.address,
    "--code",
    node.code(),
    "--fingerprint",
    node.fingerprint,
    "--config",
    "/node.yaml",
  );
});

afterEach(async () => {
  await node.close();
  rmSync(directory, { recursive: true });
});

test("a pushed bundle can be referenced by the document, and removed only once it is no longer referenced", async () => {
  node.bootstrap(PLAIN);
  const named = `${PLAIN}images: [{name: ${shop.name}, sha256: "${shop.sha256}"}]\n`;
  const early = await apply(named);
  expect([early.status, early.all]).toEqual([1, expect.stringContaining("cctl images push")]);
  expect(node.machine.text("/etc/corium/images.json")).toBeUndefined();

  expect(JSON.parse((await push()).out)).toMatchObject({ state: "in-place", sentBytes: shop.content.length });
  expect(node.machine.text(shop.path) === shop.content).toBe(true);
  expect(JSON.parse((await push()).out)).toMatchObject({ sentBytes: 0 });
  expect((await apply(named)).status).toBe(0);
  expect(await listed()).toMatchObject([{ name: shop.name, sha256: shop.sha256, state: "in-place", isNamed: true }]);
  expect((await cctl("images", "remove", node.address, shop.name)).err).toContain("remove it from images first");

  expect((await apply(PLAIN)).all).toContain("stays on the node until you run cctl images remove");
  expect((await cctl("images", "remove", node.address, shop.name)).status).toBe(0);
  expect(await listed()).toEqual([]);
});

test("before the first boot, a bundle waits outside the directory where a k0s disk may be mounted", async () => {
  expect(JSON.parse((await push()).out)).toMatchObject({ state: "waiting" });
  expect(node.machine.paths("/var/lib/k0s/images/")).toEqual([]);
});

test("an interrupted push resumes, and data corrupted by a power loss is detected and discarded", async () => {
  node.bootstrap(PLAIN);
  node.machine.put(imageBundlePath(INCOMING_IMAGES_DIRECTORY, shop, "part"), "\0".repeat(1000));
  expect(await listed()).toMatchObject([{ state: "partial", sizeBytes: 1000 }]);
  expect((await push()).err).toContain(`expected ${shop.sha256}`);
  expect(await listed()).toEqual([]);
  node.machine.put(imageBundlePath(INCOMING_IMAGES_DIRECTORY, shop, "part"), shop.content.slice(0, 1000));
  expect(JSON.parse((await push()).out)).toMatchObject({ state: "in-place", sentBytes: shop.content.length - 1000 });
});

test.each([
  ["Shop_1.2.tar.gz", gzipSync],
  ["Shop_1.2.tar.zst", zstdCompressSync],
])("%s is uploaded compressed and decompressed by the node", async (fileName, compress) => {
  node.bootstrap(PLAIN);
  const compressed = compress(shop.content);
  const bundle = { name: shop.name, sha256: sha256Of(compressed) };
  writeFileSync((file = join(directory, fileName)), compressed);
  expect(JSON.parse((await push()).out)).toMatchObject({ ...bundle, state: "in-place", sentBytes: compressed.length });
  expect(node.machine.text(imageBundlePath(K0S_IMAGES_DIR, bundle)) === shop.content).toBe(true);
  expect(JSON.parse((await push()).out)).toMatchObject({ sentBytes: 0 });
  expect(await listed()).toMatchObject([{ ...bundle, state: "in-place" }]);
});

test("a bundle for another architecture than the node's is refused before anything is sent", async () => {
  const release = sampleListedRelease("1.0.0", { architecture: "arm64" });
  node.machine.put(RELEASE_METADATA_FILE, JSON.stringify(release));
  const refused = await push();
  expect([refused.status, refused.err]).toEqual([1, expect.stringContaining(`${file} is not a usable image bundle`)]);
  expect(refused.err).toContain("built for linux/amd64, not for linux/arm64");
  expect(node.machine.calls.filter((call) => call.includes(shop.sha256))).toEqual([]);
  writeFileSync(file, packArchive(dockerArchiveFiles({ architecture: "arm64" })));
  expect((await push()).status).toBe(0);
});

test("the routes refuse an unusable bundle, and an offer that would not fit once decompressed", async () => {
  const text = packArchive(dockerArchiveFiles({ tags: null })).toString();
  const [sha256, as] = [sha256Of(text), operatorCaller("admin")];
  const api = await fakeApi({ isInstalled: true, programs: fakeImageBundlePrograms, freeBytes: () => 2 ** 30 });
  const put = await api.call("PUT", `/v1/images/shop?sha256=${sha256}&sizeBytes=${text.length}`, { as, text });
  expect(put).toMatchObject({ status: 409, json: { reason: "no-tag" } });
  expect(api.fake.paths("/var/").filter((path) => path.includes(sha256))).toEqual([]);
  const json = { sha256, sizeBytes: 1000, tarBytes: 2 ** 30 };
  const offer = await api.call("POST", "/v1/images/shop/offer", { as, json });
  expect(offer).toMatchObject({ status: 409, json: { reason: "no-room" } });
});

test("the route refuses a full disk, a gap, a bad name, the operator role and a live system", async () => {
  const { name, sha256, content } = sampleImageBundle("small");
  const whole = `/v1/images/${name}?sha256=${sha256}&sizeBytes=${content.length}`;
  const put = async (path: string, options: Parameters<typeof fakeApi>[0] = {}, as = operatorCaller("admin")) => {
    const api = await fakeApi({ isInstalled: true, programs: fakeImageBundlePrograms, ...options });
    const { status, json } = await api.call("PUT", path, {
      as,
      text: content.slice(path.includes("offset=5") ? 5 : 0),
    });
    return [
      status,
      json["reason"] ?? json["state"],
      api.fake.paths("/var/").filter((each) => each.includes(sha256)).length,
    ];
  };
  expect(await put(whole)).toEqual([200, "waiting", 1]);
  expect(await put(whole, { freeBytes: () => 256 * 1024 * 1024 })).toEqual([409, "no-room", 0]);
  expect(await put(`${whole}&offset=5`)).toEqual([409, "offset", 0]);
  expect(await put(`${whole}&offset=-1`)).toEqual([400, "invalid-query", 0]);
  expect(await put(whole.replace(name, "a%2F..%2Fb"))).toEqual([400, "invalid-name", 0]);
  expect(await put(whole, {}, operatorCaller("operator"))).toEqual([403, "role", 0]);
  expect(await put(whole, { isInstalled: false })).toEqual([409, "not-installed", 0]);
});
