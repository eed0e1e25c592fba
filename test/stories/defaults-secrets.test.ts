/** Follows changed, stale and encrypted files in `secrets/` through `cctl cluster apply`, `cctl apply` and `cctl diff`. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { sha256Of } from "../../lib/core/sha256.ts";
import { PROXY_ENV_FILE } from "../../render/outbound/passwords.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(120_000);

const NAMES = ["c1", "w1"];
const ENCRYPTED = '{"data": "ENC[AES256_GCM,data:walrus,type:str]", "sops": {}}';
const from = (name: string) => ({ file: `/etc/corium/secrets/${name}` });
const s3 = { endpoint: "https://s3.example.net", bucket: "shop", accessKeyId: "shop", secretAccessKeyFrom: from("s3") };
const registries = [{ host: "r.example.net", user: "u", passwordFrom: from("registry") }];

let site: ClusterSite;

beforeEach(async () => {
  site = createClusterSite();
  for (const [at, name] of NAMES.entries())
    (await site.boot(name, 11 + at)).machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
});
afterEach(() => site.close());

async function run(line: string) {
  const result = await site.cctl(line);
  for (const text of ["walrus", ...[1, 2, 3].map((n) => sha256Of(`walrus-${n}`).slice(0, 16))])
    expect(result.all).not.toContain(text);
  return result;
}
const apply = (flags = "") => run(`cluster apply -f cluster.yaml --no-kubeconfig --yes ${flags}`.trim());
const diff = () => run("diff -f cluster.yaml");
const put = (name: string, version: number) => site.operator.put(`secrets/${name}`, `walrus-${version}\n`);
const read = (node: string, path: string) => /walrus-\d/.exec(site.node(node).machine.text(path) ?? "")?.[0];
const stored = (name: string, node = "c1") => read(node, from(name).file);

function write(all: object, controllers: object = {}, names = NAMES): void {
  const cluster = { name: "shop", endpoint: "10.0.0.50" };
  site.write(names, `all: ${JSON.stringify({ cluster, ...all })}\ncontrollers: ${JSON.stringify(controllers)}`);
}

/** The settings follow the first boot, because only an apply fills in the passwords of these nodes. */
async function createCluster(secret: string, all: object, controllers: object = {}): Promise<void> {
  write({});
  expect(await apply()).toMatchObject({ status: 0 });
  put(secret, 1);
  write(all, controllers);
  expect(await apply()).toMatchObject({ status: 0 });
  expect(await diff()).toMatchObject({ status: 0 });
}

/** Returns the settings of the controllers. */
async function createClusterWithS3(): Promise<object> {
  const recipient = /age1\w+/.exec((await site.cctl("backup key")).all)?.[0];
  const controllers = { backup: { recipients: [recipient], s3 } };
  await createCluster("s3", {}, controllers);
  return controllers;
}

test("a new S3 key is reported, planned and sent, and the old one cannot come back", async () => {
  await createClusterWithS3();
  put("s3", 2);
  expect(await diff()).toMatchObject({
    status: 5,
    out: expect.stringContaining("c1: differs from the file: secrets/s3"),
  });
  expect((await apply("--dry-run")).out).toMatch(/c1 .*: change\n {2}secrets: s3\n[^]*no change: w1/);
  expect(stored("s3")).toBe("walrus-1");
  expect([(await apply()).status, stored("s3"), (await diff()).status]).toEqual([0, "walrus-2", 0]);
  expect((await apply()).out).toContain("no change");

  put("s3", 1);
  expect((await diff()).status).toBe(5);
  for (const flags of ["", "--secret s3=secrets/s3"]) {
    const { status, all } = await apply(flags);
    expect([status, stored("s3")]).toEqual([1, "walrus-2"]);
    expect(all).toContain("has a value that has since been replaced");
  }
  const hint = /`cctl (apply \S+ --secret s3=secrets\/s3)`/.exec((await apply()).all)?.[1];
  expect((await run(`${hint} --yes`)).status).toBe(0);
  expect([(await apply()).status, stored("s3")]).toEqual([0, "walrus-1"]);
});

test("a key that an older release stored is replaced only with --secret", async () => {
  await createClusterWithS3();
  await site.node("c1").machine.files.remove("/etc/corium/secrets/.history");
  put("s3", 2);
  const refused = await apply();
  expect([refused.status, stored("s3")]).toEqual([1, "walrus-1"]);
  expect(refused.all).toContain("if the file is newer, add --secret s3=secrets/s3");
  expect([(await apply("--secret s3=secrets/s3")).status, stored("s3")]).toEqual([0, "walrus-2"]);
  put("s3", 1);
  expect([(await apply()).status, stored("s3")]).toEqual([1, "walrus-2"]);
  put("s3", 3);
  expect([(await apply()).status, stored("s3")]).toEqual([0, "walrus-3"]);
});

test("a stale file does not stop the removal of a machine, and is not sent", async () => {
  const controllers = await createClusterWithS3();
  await site.boot("w2", 13);
  write({}, controllers, [...NAMES, "w2"]);
  put("s3", 2);
  await apply();
  put("s3", 1);
  write({}, controllers);
  const { status, all } = await apply("--remove w2");
  expect(site.log).toContain("reset w2");
  expect([status, stored("s3")]).toEqual([0, "walrus-2"]);
  expect(all).toMatch(/warning.*secrets\/s3 has a value that has since been replaced/);
});

test("a file that is still encrypted is neither compared nor sent", async () => {
  await createClusterWithS3();
  for (const content of [ENCRYPTED, Buffer.from("age-encryption.org/v1\n\xff\xfe", "latin1")]) {
    site.operator.put("secrets/s3", content);
    const { status, err } = await apply();
    expect([status, stored("s3"), (await diff()).status]).toEqual([0, "walrus-1", 0]);
    expect(err.match(/secrets\/s3 is still encrypted with \w+, so it is neither compared nor sent/g)).toHaveLength(1);
  }
  expect((await apply("--secret s3=secrets/s3")).all).toContain("nothing was sent");
  site.operator.put("secrets/registry", ENCRYPTED);
  write({ registries });
  expect((await apply()).out).toContain("needs the secret registry");
  expect(site.node("w1").machine.text(from("registry").file)).toBeUndefined();
});

test("a new proxy password is put to use on every node, and the old one cannot come back", async () => {
  await createCluster("proxy", { proxy: { https: "http://192.0.2.9:3128", user: "u", passwordFrom: from("proxy") } });
  const listValues = () => [...new Set(NAMES.flatMap((name) => [stored("proxy", name), read(name, PROXY_ENV_FILE)]))];
  put("proxy", 2);
  expect((await diff()).out).toContain("c1, w1: differs from the file: secrets/proxy");
  expect([(await apply()).status, listValues(), (await diff()).status]).toEqual([0, ["walrus-2"], 0]);
  put("proxy", 1);
  expect([(await apply()).status, listValues()]).toEqual([1, ["walrus-2"]]);
});

test("a new password of a chart repository is put to use", async () => {
  const repository = { name: "depot", url: "https://charts.example.net", user: "u", passwordFrom: from("charts") };
  await createCluster("charts", {}, { addons: [{ name: "web", chart: "depot/web", version: "1.0.0", repository }] });
  put("charts", 2);
  expect(await apply()).toMatchObject({ status: 0 });
  expect([stored("charts"), read("c1", "/etc/k0s/k0s.yaml"), (await diff()).status]).toEqual([
    "walrus-2",
    "walrus-2",
    0,
  ]);
});

test("a new registry password is refused with the command that rotates it, after which the old file is stale", async () => {
  await createCluster("registry", { registries });
  put("registry", 2);
  const refused = await apply();
  expect([refused.status, stored("registry", "w1")]).toEqual([1, "walrus-1"]);
  const hint = /`cctl (cluster registry-password [^`]+)`/.exec(refused.all)?.[1];
  expect(await run(`${hint} --yes`)).toMatchObject({ status: 0 });
  expect([(await apply()).status, stored("registry"), stored("registry", "w1")]).toEqual([0, "walrus-2", "walrus-2"]);
  put("registry", 1);
  expect((await apply()).all).toContain("secrets/registry has a value that has since been replaced");
});

test("a changed VRRP password is refused with the command that rotates it", async () => {
  put("vrrp", 1);
  write({}, { ha: { enabled: true, virtualIP: "10.0.0.50/24" } });
  expect(await apply()).toMatchObject({ status: 0 });
  expect(await diff()).toMatchObject({ status: 0 });
  put("vrrp", 2);
  const { status, all } = await apply();
  expect([status, stored("vrrp")]).toEqual([1, "walrus-1"]);
  expect(all).toMatch(/`cctl cluster vrrp-password \S+ --file secrets\/vrrp`/);
});

test("a node's own document is compared with the files next to it", async () => {
  await createClusterWithS3();
  site.operator.put("c1.yaml", site.node("c1").state.baseline.get()?.document.text ?? "");
  expect((await run("diff c1 -f c1.yaml")).status).toBe(0);
  put("s3", 2);
  expect(await run("diff c1 -f c1.yaml")).toMatchObject({
    status: 5,
    err: expect.stringContaining("secrets/s3 differs"),
  });
  const refused = await run("apply c1 -f c1.yaml --yes");
  expect([refused.status, stored("s3")]).toEqual([1, "walrus-1"]);
  await run(`${/`cctl (apply [^`]+)`/.exec(refused.all)?.[1]} --yes`);
  expect([(await run("apply c1 -f c1.yaml --yes")).status, stored("s3")]).toEqual([0, "walrus-2"]);
});
