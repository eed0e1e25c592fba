import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { K0S_IMAGES_DIR, INCOMING_IMAGES_DIRECTORY } from "../../k0s/paths.ts";
import { RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { fail, formatError } from "../../lib/core/app-error.ts";
import type { FileChangeReason } from "../../lib/core/change-hooks.ts";
import { PENDING_IMAGES_DIRECTORY } from "../../lib/core/paths.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { runUntilStopped, withStoppableWaits } from "../../lib/wait/stoppable-host.ts";
import { fakeHost, type FakeHostOptions, MachineDied } from "../../test/support/fake-host.ts";
import {
  dockerArchiveFiles,
  fakeImageBundlePrograms,
  packArchive,
  sampleImageBundle,
} from "../../test/support/fake-images.ts";
import { fakeMediaHostFiles, fakeMediaPrograms } from "../../test/support/fake-media.ts";
import { sampleListedRelease } from "../../test/support/releases.ts";
import { verifySeedImageBundles, createCopyImageBundlesExecutor } from "../install/copy-images.ts";
import { applyConfigPartFiles } from "../parts/change.ts";
import { type DeclaredImageBundle, imageBundlePath } from "../../lib/images/bundle.ts";
import { IMAGE_BUNDLE_LIST_PATH } from "../../render/images.ts";

const lsblk = readFileSync(join(import.meta.dir, "../seed/testdata/lsblk-json-b-O-stick-disc-virtio.txt"), "utf8");
const [k0s, shop] = [sampleImageBundle("k0s"), sampleImageBundle("shop")];
const SEEDED = { name: "k0s", sha256: k0s.sha256, seed: "k0s.tar" };
const SERVED = { name: "shop", sha256: shop.sha256, url: "http://depot.lan/shop.tar?key=hidden" };

/** Serves content but drops each connection after 100 bytes. */
const flakyServer =
  (content: string | Uint8Array): HttpClient =>
  async ({ url, range, take }) => {
    const rest = Buffer.from(content).subarray(range?.offset);
    if (rest.length === 0) return ok({ status: 416, body: rest, url });
    const isWanted = await take?.(rest.subarray(0, 100), { status: 206, before: 0 });
    return isWanted === true && rest.length > 100
      ? fail("protocol", "the connection broke")
      : ok({ status: 206, body: rest, url });
  };

function createMachine(
  options: FakeHostOptions = {},
  usbFiles: Readonly<Record<string, string>> = { "K0S.TAR": k0s.content },
) {
  const media = new Map([["/dev/sdb1", { filesystem: "vfat", label: "CORIUM", files: usbFiles }]]);
  const host = fakeHost({
    http: flakyServer(shop.content),
    ...options,
    files: { ...fakeMediaHostFiles, ...options.files },
    programs: { ...fakeMediaPrograms(() => lsblk, media), ...fakeImageBundlePrograms },
  });
  const warnings: string[] = [];
  const change = async (
    bundles: readonly DeclaredImageBundle[],
    reason: FileChangeReason = "apply",
  ): Promise<string> => {
    const file = { path: IMAGE_BUNDLE_LIST_PATH, mode: 0o600, content: JSON.stringify(bundles) };
    const result = await applyConfigPartFiles({ host, reason, warn: (text) => void warnings.push(text) }, [file]);
    return result.ok ? "done" : formatError(result.error);
  };
  const filesIn = (directory: string) =>
    host.paths(`${directory}/`).filter((path) => /\.(tar|fetch.*)$/.test(path) && host.node(path)?.kind === "file");
  return { host, media, change, filesIn, warnings, asked: () => host.calls.filter((call) => call.startsWith("http")) };
}

test("takes a bundle from the USB drive without the network, and does not need the drive again", async () => {
  const { host, media, change, asked } = createMachine();
  expect(await change([SEEDED])).toBe("done");
  expect([host.text(k0s.path), asked()]).toEqual([k0s.content, []]);
  expect(host.text("/proc/self/mounts")).not.toContain("sdb1");
  media.clear();
  host.boot();
  expect(await change([SEEDED])).toBe("done");
});

test.each([
  ["plain", Buffer.from(shop.content)],
  ["gzip", gzipSync(shop.content)],
  ["zstd", zstdCompressSync(shop.content)],
])("a stop ends the check of a %s bundle, and the next run installs it", async (_, content) => {
  const { host, change, filesIn } = createMachine({ http: flakyServer(content) });
  const bundle = { ...SERVED, sha256: sha256Of(content) };
  const stop = new AbortController();
  const readChunks: typeof host.files.readChunks = (...args) => (stop.abort(), host.files.readChunks(...args));
  const stoppable = withStoppableWaits({ ...host, files: { ...host.files, readChunks } }, stop.signal);
  const file = { path: IMAGE_BUNDLE_LIST_PATH, mode: 0o600, content: JSON.stringify([bundle]) };
  const install = () => applyConfigPartFiles({ host: stoppable, reason: "first-boot", warn: () => undefined }, [file]);
  expect(await runUntilStopped(stop.signal, install)).toBeUndefined();
  expect(filesIn(K0S_IMAGES_DIR)).toEqual([]);
  expect(await change([bundle], "first-boot")).toBe("done");
  expect(host.text(imageBundlePath(K0S_IMAGES_DIR, bundle))).toBe(shop.content);
});

test("a stop during the copy of a bundle unmounts the USB drive", async () => {
  const { host } = createMachine();
  const stop = new AbortController();
  const exec: typeof host.exec = async (request) => {
    const result = await host.exec(request);
    if (request.argv[0] !== "cp") return result;
    stop.abort();
    return { ...result, exitCode: null, signal: "SIGTERM" };
  };
  const stoppable = withStoppableWaits({ ...host, exec }, stop.signal);
  const file = { path: IMAGE_BUNDLE_LIST_PATH, mode: 0o600, content: JSON.stringify([SEEDED]) };
  const install = () => applyConfigPartFiles({ host: stoppable, reason: "first-boot", warn: () => undefined }, [file]);
  expect(await runUntilStopped(stop.signal, install)).toBeUndefined();
  expect(host.text("/proc/self/mounts")).not.toContain("sdb1");
});

test("resumes a download where the connection broke", async () => {
  const { host, change } = createMachine();
  expect([await change([SERVED]), host.text(shop.path)]).toEqual(["done", shop.content]);
});

const serving = (content: string | Uint8Array) =>
  [{ http: flakyServer(content) }, { ...SERVED, sha256: sha256Of(content) }] as const;
const armOnly = packArchive(dockerArchiveFiles({ architecture: "arm64" }));

const COMPRESSORS = [
  ["gzip", gzipSync],
  ["zstd", zstdCompressSync],
] as const;

test.each(COMPRESSORS)(
  "decompresses a %s bundle, and stores it under the hash of the download",
  async (_, compress) => {
    const [options, bundle] = serving(compress(shop.content));
    const { host, change, asked } = createMachine(options);
    expect(await change([bundle])).toBe("done");
    expect(host.text(imageBundlePath(K0S_IMAGES_DIR, bundle))).toBe(shop.content);
    expect(host.paths(`${INCOMING_IMAGES_DIRECTORY}/`)).toEqual([]);
    const requests = asked().length;
    expect([await change([bundle, SEEDED]), asked().length]).toEqual(["done", requests]);
  },
);

test("requires free space for the decompressed size of a bundle", async () => {
  const [options, bundle] = serving(gzipSync(sampleImageBundle("shop", "x".repeat(1_000_000)).content));
  const { host, change } = createMachine({ ...options, freeBytes: () => 256 * 1024 * 1024 + 2_000_000 });
  expect(await change([bundle])).toContain("not enough space");
  expect(host.paths(`${INCOMING_IMAGES_DIRECTORY}/`)).toEqual([]);
});

test("checks a bundle against the architecture of the running release", async () => {
  const [options, bundle] = serving(armOnly);
  const release = JSON.stringify(sampleListedRelease("1.0.0", { architecture: "arm64" }));
  const { change } = createMachine({ ...options, files: { [RELEASE_METADATA_FILE]: release } });
  expect(await change([bundle])).toBe("done");
  expect(await change([SEEDED])).toContain("built for linux/amd64, not for linux/arm64");
});

test.each([
  ["installed", K0S_IMAGES_DIR, []],
  ["waiting", PENDING_IMAGES_DIRECTORY, [expect.stringContaining("wrong architecture")]],
])("an unusable bundle that is already %s does not fail the first boot", async (_, directory, expectedWarnings) => {
  const bundle = { name: "old", sha256: sha256Of(armOnly) };
  const { host, change, warnings, filesIn } = createMachine({
    files: { [imageBundlePath(directory, bundle)]: armOnly.toString() },
  });
  expect(await change([bundle], "first-boot")).toBe("done");
  expect([filesIn(K0S_IMAGES_DIR), warnings]).toEqual([[imageBundlePath(K0S_IMAGES_DIR, bundle)], expectedWarnings]);
  expect(host.paths(`${PENDING_IMAGES_DIRECTORY}/`)).toEqual([]);
});

test.each([
  ["wrong hash", { http: flakyServer(`${shop.content}!`) }, SERVED, `expected ${shop.sha256}`],
  ["not a tar file", ...serving("<html>".padEnd(600)), "not a tar archive"],
  ["truncated", ...serving(shop.content.slice(0, 1200)), "truncated"],
  ["wrong architecture", ...serving(armOnly), "wrong architecture"],
  [
    "hash of the decompressed data",
    { http: flakyServer(gzipSync(shop.content)) },
    SERVED,
    "hash of the compressed file",
  ],
  [
    "file not found on the server",
    { http: async ({ url }) => ok({ status: 404, body: Buffer.of(), url }) },
    SERVED,
    "HTTP status 404",
  ],
  [
    "file not on the seed media",
    {},
    { ...SEEDED, name: "shop", seed: "shop.tar" },
    "file shop.tar was not found on any seed media",
  ],
  ["bundle not pushed", {}, { name: "shop", sha256: shop.sha256 }, "cctl images push NODE FILE --name shop"],
] satisfies [string, FakeHostOptions, DeclaredImageBundle, string][])(
  "%s: reports the error and does not install the valid bundle either",
  async (_, options, bad, expectedMessage) => {
    const { change, filesIn } = createMachine(options);
    const error = await change([SEEDED, bad]);
    expect(error).toContain(expectedMessage);
    expect(error).not.toContain("hidden");
    expect(filesIn("/var/lib/k0s")).toEqual([]);
  },
);

test("finds a bundle by its hash, whether it waits or is in place under another name", async () => {
  const inPlace = imageBundlePath(K0S_IMAGES_DIR, { ...k0s, name: "k0s-airgap" });
  const waiting = imageBundlePath(PENDING_IMAGES_DIRECTORY, { ...shop, name: "shop-1-4" });
  const { change, filesIn } = createMachine({ files: { [inPlace]: k0s.content, [waiting]: shop.content } });
  expect(await change([k0s, shop].map(({ name, sha256 }) => ({ name, sha256 })))).toBe("done");
  expect([filesIn(K0S_IMAGES_DIR), filesIn(PENDING_IMAGES_DIRECTORY)]).toEqual([[inPlace, shop.path], []]);
});

test("names all bundles that have not been uploaded", async () => {
  const error = await createMachine().change([k0s, shop].map(({ name, sha256 }) => ({ name, sha256 })));
  expect(error).toMatch(new RegExp(`k0s, with sha256 ${k0s.sha256}\\s+shop, with sha256 ${shop.sha256}`));
});

test.each([[SEEDED], [SERVED]])("refuses a bundle if there is no space for its unpacked images", async (bundle) => {
  const { change, filesIn } = createMachine({ freeBytes: () => 256 * 1024 * 1024 + 500 });
  expect(await change([bundle])).toContain("including its unpacked images");
  expect(filesIn("/var/lib/k0s")).toEqual([]);
});

test("fetches nothing on undo or boot, and keeps a bundle that the document no longer lists", async () => {
  const { change, filesIn, asked } = createMachine();
  await change([SEEDED]);
  for (const reason of ["undo", "recovery", "re-render"] as const) expect(await change([SERVED], reason)).toBe("done");
  expect([await change([]), asked(), filesIn(K0S_IMAGES_DIR)]).toEqual(["done", [], [k0s.path]]);
});

test("after a power loss at any call, k0s sees only complete bundles and the first boot installs all of them", async () => {
  const plain = sampleImageBundle("carried");
  const compressed = gzipSync(plain.content);
  const named = { name: plain.name, sha256: sha256Of(compressed) };
  const carried = { ...plain, ...named, path: imageBundlePath(K0S_IMAGES_DIR, named) };
  const wanted = [SEEDED, SERVED, { name: "carried", sha256: carried.sha256, seed: "gone.tar" }];
  const contents = new Map([k0s, shop, carried].map(({ path, content }) => [path, content]));
  let powerLosses = 0;
  for (let wasInterrupted = true; wasInterrupted; powerLosses += 1) {
    const { host, change, filesIn } = createMachine();
    host.put(imageBundlePath(PENDING_IMAGES_DIRECTORY, carried), compressed);
    host.sync();
    host.dieAt(1 + Math.floor(powerLosses / 2), powerLosses % 2 === 0 ? "before" : "after");
    wasInterrupted = await change(wanted, "first-boot").then(
      () => false,
      (thrown: unknown) => thrown instanceof MachineDied || Promise.reject(thrown),
    );
    host.boot();
    host.dieAt(Number.MAX_SAFE_INTEGER);
    for (const path of filesIn(K0S_IMAGES_DIR)) expect(host.text(path)).toBe(contents.get(path));
    expect(await change(wanted, "first-boot")).toBe("done");
    expect(new Map(filesIn(K0S_IMAGES_DIR).map((path) => [path, host.text(path)]))).toEqual(contents);
    expect([...filesIn(INCOMING_IMAGES_DIRECTORY), ...filesIn(PENDING_IMAGES_DIRECTORY)]).toEqual([]);
  }
  expect(powerLosses).toBeGreaterThan(50);
}, 120_000);

test("an installation copies a bundle from the boot media, and detects a wrong hash or a defect before writing", async () => {
  const boot = { mode: "live", medium: { device: "/dev/sr0", mountPoint: "/run/corium/medium" } } as const;
  const { host } = createMachine({ files: { "/run/corium/medium/corium/k0s.tar": k0s.content } }, {});
  const step = { kind: "install:images", id: "i", title: "", dataPath: "/dev/data", bundles: [SEEDED] } as const;
  const wrong = await verifySeedImageBundles(host, { ...step, bundles: [{ ...SEEDED, sha256: shop.sha256 }] }, boot);
  expect(wrong.ok ? "" : formatError(wrong.error)).toContain(`the file's SHA-256 is ${k0s.sha256}`);
  expect(await verifySeedImageBundles(host, step, boot)).toEqual(ok(undefined));
  host.put("/run/corium/medium/corium/arm.tar", armOnly);
  const bundles = [{ name: "arm", seed: "arm.tar", sha256: sha256Of(armOnly) }];
  const unusable = await verifySeedImageBundles(host, { ...step, bundles }, boot);
  expect(unusable.ok ? "" : formatError(unusable.error)).toContain("wrong architecture");

  for (const name of ["mkdir", "mount", "umount", "blockdev"]) host.programs.set(name, () => "");
  const context = { host, secrets: new Map(), report: () => {} };
  const executor = createCopyImageBundlesExecutor(boot);
  expect(await executor.check(step, context)).toEqual(ok("todo"));
  expect(await executor.run(step, context)).toEqual(ok(undefined));
  expect(await executor.check(step, context)).toEqual(ok("done"));
  expect(host.text(imageBundlePath("/run/corium/install/data/corium/waiting-images", k0s))).toBe(k0s.content);
});

test("a first boot waits for a late server, and an apply does not", async () => {
  const { host, change, warnings } = createMachine();
  const server = flakyServer(shop.content);
  host.setHttp(async (request) => (host.clock.monotonicMs() < 600_000 ? fail("dns", "not resolved") : server(request)));
  expect(await change([SERVED])).toContain("not resolved");
  expect(await change([SERVED], "first-boot")).toBe("done");
  expect(warnings).toContain("waiting up to 30 min for the server of image bundle shop");
});
