/**
 * A real containerd, given the files and the environment that Corium renders, is asked for an image as the kubelet asks. The
 * files lie below a folder of the test, and the test does what systemd and k0s do to start it and to import a bundle.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:http2";
import { createConnection } from "node:net";
import { dirname, join } from "node:path";
import type { Document } from "../../config/document.ts";
import { parseDocument } from "../../config/load.ts";
import { inlineSecrets } from "../../config/secrets.ts";
import { K0S_IMAGES } from "../../k0s/paths.ts";
import { WAITING_IMAGES } from "../../lib/core/paths.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { pathIn } from "../../provision/images/model.ts";
import { renderImages } from "../../provision/images/render.ts";
import { DROP_IN, renderOutbound } from "../../provision/outbound/render.ts";
import { CONTAINERD_DROP_IN, renderRegistries } from "../../provision/outbound/render-registries.ts";
import { changeParts, fillFiles } from "../../provision/parts/change.ts";
import { isMet, testNeeding } from "../runner/needs.ts";
import { fakeHost } from "../support/fake-host.ts";
import { imagePrograms } from "../support/fake-images.ts";
import { until } from "../../sandbox/until.ts";
import { IMAGE, LOGINS, must, PLAIN_ENVIRONMENT, ProxiedSite, PROXY, REGISTRY } from "./proxied-site.ts";

setDefaultTimeout(120_000);

const needs = ["network namespaces", "containerd", "ctr", "docker-registry", "tinyproxy", "openssl", "curl"];
let site: ProxiedSite;
let containerd: Bun.Subprocess | undefined;

beforeAll(async () => {
  if (!needs.every((need) => isMet(need))) return;
  site = new ProxiedSite();
  await site.open();
});
afterAll(() => site?.close());

const proxy = { https: PROXY, ...LOGINS.proxy };
const registry = (more: object = {}) => ({ host: REGISTRY, ca: site.text("ca.pem"), ...LOGINS.registry, ...more });

function documentOf(blocks: object): Document {
  const { document, findings } = parseDocument(JSON.stringify({ role: "single", ...blocks }), { nowMs: Date.now() });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

function writeFiles(blocks: object): void {
  const document = documentOf(blocks);
  const files = fillFiles([...renderOutbound(document), ...renderRegistries(document)], inlineSecrets(document));
  if (!files.ok) throw new Error(files.error.message);
  rmSync(site.path("etc"), { recursive: true, force: true });
  mkdirSync(site.path("run/corium"), { recursive: true });
  for (const { path, content, mode } of files.value) {
    mkdirSync(dirname(site.path(path)), { recursive: true });
    writeFileSync(site.path(path), content.replace(/\/(?:etc\/k0s|(?:etc|run)\/corium)\//g, site.path), { mode });
  }
}

/** What systemd makes of the drop-in for k0s, whose children inherit it. */
function environment(): Record<string, string> {
  const path = `etc/systemd/system/k0scontroller.service.d/${DROP_IN}`;
  const unit = existsSync(site.path(path)) ? site.text(path) : "";
  const values = (key: string): string[] => unit.match(new RegExp(`(?<=^${key}=-?)[^-].*`, "gm")) ?? [];
  const read = (): Record<string, string> => {
    const files = values("EnvironmentFile").filter(existsSync);
    const text = [...values("Environment"), ...files.map((file) => must(["cat", file]))].join("\n");
    const pairs = [...text.matchAll(/^(\w+)="?(.*?)"?$/gm)].map(([, name, value]) => [name, value]);
    return { ...PLAIN_ENVIRONMENT, ...Object.fromEntries(pairs) };
  };
  for (const command of values("ExecStartPre")) {
    must(site.within("node", "sh", "-c", command.replaceAll("$$", "$")), read());
  }
  return read();
}

/** As k0s 1.36 sets it up. containerd 1 can't read the drop-in: it is given the folder in its own words. */
function settings(): string {
  const table = (name: string, below: string, ...lines: readonly string[]): string =>
    [`[plugins."io.containerd.${name}"${below}]`, ...lines].join("\n");
  const [native, networks] = ['snapshotter = "native"', `conf_dir = "${site.path("containerd/cni")}"`];
  const isFirst = / v?1\.\d+\./.test(must(["containerd", "--version"]));
  const own = isFirst
    ? [
        table("grpc.v1.cri", ".containerd", native),
        table("grpc.v1.cri", ".cni", networks),
        table("grpc.v1.cri", ".registry", ...(site.text(CONTAINERD_DROP_IN).match(/^config_path = .*/m) ?? [])),
      ]
    : [
        table("cri.v1.images", "", native),
        table("cri.v1.runtime", ".cni", networks),
        table("transfer.v1.local", "", `unpack_config = [{ platform = "linux", ${native} }]`),
      ];
  const head = isFirst ? ["version = 2"] : ["version = 3", `imports = ["${site.path(CONTAINERD_DROP_IN)}"]`];
  return [...head, ...own, table("internal.v1.opt", "", `path = "${site.path("containerd/opt")}"`)].join("\n");
}

/** With no image, and with these blocks in the node's document. */
async function startNode(blocks: object): Promise<void> {
  containerd?.kill("SIGKILL");
  await containerd?.exited;
  rmSync(site.path("containerd"), { recursive: true, force: true });
  writeFiles(blocks);
  writeFileSync(site.path("containerd.toml"), settings());
  const places = ["root", "state", "address"].map((name) => `--${name}=${site.path(`containerd/${name}`)}`);
  // containerd makes folders in /run, wherever its own are. `ip netns exec` has given it mounts of its own.
  const hidden = 'mount -t tmpfs none /run && exec "$@"';
  const argv = ["sh", "-c", hidden, "-", "containerd", `--config=${site.path("containerd.toml")}`, ...places];
  containerd = site.start("containerd", site.within("node", ...argv), environment());
  while (!site.text("containerd.log").includes("containerd successfully booted")) {
    if (containerd.exitCode !== null) throw new Error(site.text("containerd.log"));
    await Bun.sleep(100);
  }
}

/** The first field of a protobuf message, shorter than 128 bytes. */
const firstField = (bytes: Buffer): Buffer => Buffer.concat([Buffer.from([0x0a, bytes.length]), bytes]);

/** The id of the image, or why there is none. */
async function ask(method: "PullImage" | "ImageStatus", image = `${REGISTRY}/${IMAGE}`): Promise<string> {
  const message = firstField(firstField(Buffer.from(image)));
  const socket = () => createConnection(site.path("containerd/address"));
  const session = connect("http://localhost", { createConnection: socket });
  const call = session.request({
    ":method": "POST",
    ":path": `/runtime.v1.ImageService/${method}`,
    "content-type": "application/grpc",
    te: "trailers",
  });
  let said = "";
  for (const event of ["response", "trailers"]) {
    call.on(event, (headers: Record<string, string>) => (said += decodeURIComponent(headers["grpc-message"] ?? "")));
  }
  call.on("data", (bytes: Buffer) => (said += /sha256:\w+/.exec(bytes.toString())?.[0] ?? ""));
  call.end(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]));
  await new Promise((resolve) => call.on("close", resolve));
  session.close();
  if (!said.includes("not initialized yet")) return said;
  await Bun.sleep(100);
  return ask(method, image);
}

const pull = (image?: string): Promise<string> => ask("PullImage", image);

const tunnels = (): number => site.text("proxy.log").split(`CONNECT ${REGISTRY}`).length - 1;

testNeeding(needs, "the image is pulled through the proxy, with the registry's CA and password", async () => {
  await startNode({ proxy, registries: [registry()] });
  expect(tunnels()).toBe(0);
  expect(await pull()).toBe(site.imageId);
  expect(tunnels()).toBeGreaterThan(0);
  expect(must(["grep", "-rh", "from the site", site.path("containerd/root"), "--include=hello"])).toContain("site");
  expect(site.text("containerd.log")).not.toContain(LOGINS.proxy.password);
});

/** The bundle's way to k0s's folder, on a machine in memory; what lies there afterwards. */
async function placed(content: Buffer): Promise<Uint8Array> {
  const bundle = { name: "shop", sha256: sha256Of(content) };
  const host = fakeHost({ programs: imagePrograms });
  host.put(pathIn(WAITING_IMAGES, bundle), content);
  const files = renderImages(documentOf({ images: [bundle] }));
  expect(await changeParts({ host, reason: "first-boot", warn: () => {} }, files)).toMatchObject({ ok: true });
  expect(host.calls.filter((call) => call.startsWith("http"))).toEqual([]);
  const read = await host.large.readAt(pathIn(K0S_IMAGES, bundle), 0, content.length);
  return read.ok ? read.value : new Uint8Array();
}

// The kubelet pulls what ImageStatus does not know, and nothing else (IfNotPresent).
testNeeding(needs, "an image of a bundle is there without a call to anybody", async () => {
  await startNode({ proxy, registries: [registry()] });
  const sent = () => Number(must(site.within("node", "awk", "/^Tcp: [0-9]/ { print $12 }", "/proc/net/snmp")));
  const before = sent();
  expect(await ask("ImageStatus")).toBe("");
  writeFileSync(site.path("placed.tar"), await placed(site.bundle()));
  const ctr = ["ctr", "--address", site.path("containerd/address"), "--namespace", "k8s.io"];
  must([...ctr, "images", "import", "--snapshotter", "native", site.path("placed.tar")]);
  await until("the image is known", async () => (await ask("ImageStatus")) === site.imageId);
  expect(sent()).toBe(before);
  await pull();
  expect(sent()).toBeGreaterThan(before);
});

testNeeding(needs, "without the CA or with a wrong password it fails, and each is mended with no restart", async () => {
  await startNode({ proxy, registries: [registry({ ca: undefined })] });
  expect(await pull()).toContain("certificate signed by unknown authority");
  writeFiles({ proxy, registries: [registry({ password: "that of last year" })] });
  expect(await pull()).toMatch(/401 Unauthorized|authorization failed/);
  writeFiles({ proxy, registries: [registry()] });
  expect(await pull()).toBe(site.imageId);
});

testNeeding(needs, "trust.certificates does for the CA, and a mirror has the user of its own entry", async () => {
  const registries = [{ host: "hub.invalid", mirrors: [`https://${REGISTRY}/v2/shop`] }, registry({ ca: undefined })];
  await startNode({ trust: { certificates: [site.text("ca.pem")] }, proxy, registries });
  expect(await pull("hub.invalid/till:1")).toBe(site.imageId);
});

testNeeding(needs, "a wrong password of the proxy is refused there", async () => {
  await startNode({ proxy: { ...proxy, password: "wrong @ #/" }, registries: [registry()] });
  expect(await pull()).toMatch(/Unauthorized|Proxy Authentication Required/);
});

/** Corium's own try of the password, in the node's network and with its files. */
function tryLoginWith(blocks: object): unknown {
  writeFiles(blocks);
  const source = (path: string): string => JSON.stringify(join(import.meta.dir, "../..", path));
  const script = `
    const { files, http } = (await import(${source("lib/host/real.ts")})).realHost();
    const { tryLogin } = await import(${source("provision/outbound/try-login.ts")});
    const below = { readText: (path) => files.readText(${JSON.stringify(site.folder)} + path) };
    const registry = ${JSON.stringify(registry({ password: undefined }))};
    console.log(JSON.stringify(await tryLogin({ files: below, http }, registry)));`;
  return JSON.parse(must(site.within("node", process.execPath, "-e", script)));
}

testNeeding(needs, "the node tries a password through the proxy, and the proxy's refusal is not the registry's", () => {
  expect(tryLoginWith({ proxy, registries: [registry()] })).toEqual({ verdict: "accepted" });
  expect(tryLoginWith({ proxy, registries: [registry({ password: "wrong" })] })).toMatchObject({ verdict: "refused" });
  const shutOut = { proxy: { ...proxy, password: "wrong" }, registries: [registry()] };
  expect(tryLoginWith(shutOut)).toEqual({ verdict: "unknown", why: expect.stringContaining("the proxy") });
});

testNeeding(needs, "an exception, and the node's own network, are called directly", async () => {
  await startNode({ proxy: { ...proxy, exceptions: ["198.51.100.0/24"] }, registries: [registry()] });
  const before = site.text("proxy.log");
  expect(await pull()).toContain("network is unreachable");
  expect(await pull(`192.0.2.1:5000/${IMAGE}`)).toContain("connection refused");
  expect(site.text("proxy.log").slice(before.length)).not.toContain("CONNECT 19");
});
