/**
 * Creates two network namespaces: a node, and a site with a real registry (private CA, password) and a real proxy that
 * logs requests. The node can reach only the proxy.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sha256Of } from "../../lib/core/sha256.ts";

const REGISTRY_ADDRESS = "198.51.100.7";
export const TEST_REGISTRY_HOST = `${REGISTRY_ADDRESS}:5000`;
export const TEST_PROXY_URL = "http://192.0.2.1:3128";
export const TEST_IMAGE = "shop/till:1";
export const SITE_CREDENTIALS = {
  registry: { user: "robot$shop", password: 'p@ss: "wörd" $1\\' },
  proxy: { user: "harbour", password: "through4proxy" },
};

/** An environment without this machine's own proxy and CA settings. */
export const PLAIN_ENVIRONMENT = { PATH: `${process.env["PATH"]}:/usr/sbin:/sbin` };

export function runSyncOrThrow(
  argv: readonly string[],
  env: Readonly<Record<string, string>> = PLAIN_ENVIRONMENT,
): string {
  const result = Bun.spawnSync([...argv], { env });
  if (result.exitCode !== 0) throw new Error(`${argv.join(" ")}: ${result.stderr.toString()}`);
  return result.stdout.toString();
}

export class ProxiedSite {
  readonly folder = mkdtempSync(join(tmpdir(), "corium-site-"));
  readonly #spaces = { node: `cor${process.pid}n`, site: `cor${process.pid}s` };
  readonly #running: Bun.Subprocess[] = [];
  /** The image ID that a pull of `TEST_IMAGE` returns. */
  imageId = "";

  path = (name: string): string => join(this.folder, name);
  text = (name: string): string => readFileSync(this.path(name), "utf8");
  within = (space: "node" | "site", ...argv: readonly string[]): string[] =>
    ["ip", "netns", "exec", this.#spaces[space]].concat(argv);

  /** Starts a background process whose stderr goes to `NAME.log`. */
  start(name: string, argv: string[], env: Readonly<Record<string, string>> = PLAIN_ENVIRONMENT): Bun.Subprocess {
    writeFileSync(this.path(`${name}.log`), "");
    const child = Bun.spawn(argv, { env, stdout: "ignore", stderr: Bun.file(this.path(`${name}.log`)) });
    this.#running.push(child);
    return child;
  }

  async open(): Promise<void> {
    const { node, site } = this.#spaces;
    for (const command of [
      `netns add ${node}`,
      `netns add ${site}`,
      `-n ${site} link add eth0 type veth peer name eth0 netns ${node}`,
      `-n ${site} address add 192.0.2.1/24 dev eth0`,
      `-n ${site} address add ${REGISTRY_ADDRESS}/32 dev lo`,
      `-n ${node} address add 192.0.2.2/24 dev eth0`,
      ...[node, site].flatMap((space) => [`-n ${space} link set eth0 up`, `-n ${space} link set lo up`]),
    ]) {
      runSyncOrThrow(["ip", ...command.split(" ")]);
    }
    this.#startProxy();
    await this.#startRegistry();
    this.#push();
  }

  async close(): Promise<void> {
    for (const child of this.#running) child.kill("SIGKILL");
    await Promise.all(this.#running.map(({ exited }) => exited));
    for (const space of Object.values(this.#spaces)) Bun.spawnSync(["ip", "netns", "del", space]);
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Returns the registry's image as a tar in `docker save` format. */
  bundle(): Buffer {
    const listed = [
      { Config: "config.json", RepoTags: [`${TEST_REGISTRY_HOST}/${TEST_IMAGE}`], Layers: ["layer.tar"] },
    ];
    writeFileSync(this.path("manifest.json"), JSON.stringify(listed));
    runSyncOrThrow([
      "tar",
      "-C",
      this.folder,
      "-cf",
      this.path("bundle.tar"),
      "manifest.json",
      "config.json",
      "layer.tar",
    ]);
    return readFileSync(this.path("bundle.tar"));
  }

  #startProxy(): void {
    const { user, password } = SITE_CREDENTIALS.proxy;
    const settings = ["Port 3128", `LogFile "${this.path("proxy.log")}"`, "LogLevel Connect"];
    writeFileSync(this.path("proxy.conf"), [...settings, `BasicAuth ${user} ${password}`, ""].join("\n"));
    this.start("tinyproxy", this.within("site", "tinyproxy", "-d", "-c", this.path("proxy.conf")));
  }

  async #startRegistry(): Promise<void> {
    const certificate = (name: string, more = ""): string => {
      const key = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${name}.key`;
      const script = `cd "$0" && openssl req -x509 ${key} -days 2 -subj /CN=${name} -out ${name}.pem ${more}`;
      return runSyncOrThrow(["sh", "-c", script, this.folder]);
    };
    certificate("ca");
    const extensions = `-addext subjectAltName=IP:${REGISTRY_ADDRESS} -addext basicConstraints=CA:FALSE`;
    certificate("registry", `-CA ca.pem -CAkey ca.key ${extensions}`);
    const { user, password } = SITE_CREDENTIALS.registry;
    writeFileSync(this.path("users"), `${user}:${await Bun.password.hash(password, { algorithm: "bcrypt", cost: 4 })}`);
    const settings = {
      version: "0.1",
      storage: { filesystem: { rootdirectory: this.path("images") } },
      auth: { htpasswd: { realm: "site", path: this.path("users") } },
      http: {
        addr: TEST_REGISTRY_HOST,
        tls: { certificate: this.path("registry.pem"), key: this.path("registry.key") },
      },
    };
    writeFileSync(this.path("registry.yaml"), JSON.stringify(settings));
    this.start("registry", this.within("site", "docker-registry", "serve", this.path("registry.yaml")));
    this.#ask("--retry", "60", "--retry-connrefused", "--retry-delay", "1", `https://${TEST_REGISTRY_HOST}/v2/`);
  }

  #ask(...argv: readonly string[]): string {
    const { user, password } = SITE_CREDENTIALS.registry;
    return runSyncOrThrow(
      this.within("site", "curl", "-fsS", "--cacert", this.path("ca.pem"), "-u", `${user}:${password}`, ...argv),
    );
  }

  #push(): void {
    const [name, tag] = TEST_IMAGE.split(":");
    const put = (url: string, type: string, bytes: Uint8Array | string): void => {
      writeFileSync(this.path("upload"), bytes);
      this.#ask("-X", "PUT", "-H", `Content-Type: ${type}`, "--data-binary", `@${this.path("upload")}`, url);
    };
    const blob = (kind: string, bytes: Uint8Array | string) => {
      const digest = `sha256:${sha256Of(bytes)}`;
      const uploadResponse = this.#ask("-i", "-X", "POST", `https://${TEST_REGISTRY_HOST}/v2/${name}/blobs/uploads/`);
      put(`${/^location: (\S+)/im.exec(uploadResponse)?.[1]}&digest=${digest}`, "application/octet-stream", bytes);
      return { mediaType: `application/vnd.oci.image.${kind}`, digest, size: Buffer.byteLength(bytes) };
    };
    mkdirSync(this.path("layer"));
    writeFileSync(this.path("layer/hello"), "from the site\n");
    runSyncOrThrow(["tar", "-C", this.path("layer"), "-cf", this.path("layer.tar"), "hello"]);
    const layer = blob("layer.v1.tar", readFileSync(this.path("layer.tar")));
    const architecture = process.arch === "x64" ? "amd64" : process.arch;
    const rootfs = { type: "layers", diff_ids: [layer.digest] };
    writeFileSync(this.path("config.json"), JSON.stringify({ architecture, os: "linux", config: {}, rootfs }));
    const config = blob("config.v1+json", this.text("config.json"));
    const mediaType = "application/vnd.oci.image.manifest.v1+json";
    const manifest = JSON.stringify({ schemaVersion: 2, mediaType, config, layers: [layer] });
    put(`https://${TEST_REGISTRY_HOST}/v2/${name}/manifests/${tag}`, mediaType, manifest);
    this.imageId = config.digest;
  }
}
