/** Follows a manifest file and add-on values from `secrets/` through `cctl cluster apply` on two controllers. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import { parseDocument } from "../../config/load.ts";
import { fail } from "../../lib/core/app-error.ts";
import { createNodeSecretMasker } from "../../supervisor/logs/node-secrets.ts";
import { CLUSTER_CA_KEY_PATH, readClusterSettingsDigest } from "../../supervisor/status/cluster-digest.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

const NAMES = ["c1", "c2"];
const MANIFEST = "/var/lib/k0s/manifests/site/tls.yaml";
const PATHS = ["/etc/corium/secrets/values", "/etc/k0s/k0s.yaml", "/etc/corium/secrets/tls", MANIFEST];
const BLOCKS = `controllers:
  addons: [{ name: web, chart: "oci://r.example/web", version: 1.0.0, valuesFrom: { file: /etc/corium/secrets/values } }]
  manifests: [{ name: site, files: [{ name: tls.yaml, contentFrom: { file: /etc/corium/secrets/tls } }] }]`;

let site: ClusterSite;

const renderSecret = (name: string, value: string): string =>
  `apiVersion: v1\nkind: Secret\nmetadata: { name: ${name}, namespace: shop }\nstringData: { key: ${value} }\n`;

function putSecrets(version: number): void {
  site.operator.put("secrets/values", `login: walrus-${version}\n`);
  site.operator.put("secrets/tls", renderSecret("tls", `walrus-${version}`));
}

async function run(line: string): Promise<{ readonly status: number; readonly all: string }> {
  const result = await site.cctl(line);
  expect(result.all).not.toContain("walrus");
  return result;
}
const apply = (flags = "--yes") => run(`cluster apply -f cluster.yaml --no-kubeconfig ${flags}`);

/** Lists the distinct secret values in the sources and the rendered files of all controllers. */
const listVersions = (): readonly (string | undefined)[] => [
  ...new Set(
    NAMES.flatMap((name) =>
      PATHS.map(
        (path) =>
          site
            .node(name)
            .machine.text(path)
            ?.match(/walrus-\d/)?.[0],
      ),
    ),
  ),
];

beforeEach(async () => {
  site = createClusterSite();
  for (const [index, name] of NAMES.entries()) await site.boot(name, 11 + index);
  site.write(NAMES);
  await apply();
  site.write(NAMES, BLOCKS);
  putSecrets(1);
  expect(await apply()).toMatchObject({ status: 0 });
});
afterEach(() => site.close());

test("a changed file is planned without its content, applied everywhere, and its old value stays masked", async () => {
  expect((await run("diff -f cluster.yaml")).status).toBe(0);
  putSecrets(2);
  const { all: plan } = await apply("--dry-run");
  expect(plan.match(/helm upgrades web/g)).toHaveLength(1);
  expect(plan).toContain("k0s applies the manifests of site");
  for (const text of [plan, (await run("diff -f cluster.yaml")).all]) {
    expect(text).toContain("addons[web].valuesFrom");
    expect(text).toContain("manifests[site].files[tls.yaml].contentFrom");
  }
  expect(listVersions()).toEqual(["walrus-1"]);
  expect(await apply()).toMatchObject({ status: 0 });
  expect(listVersions()).toEqual(["walrus-2"]);
  const { machine: host, state, services } = site.node("c2");
  const mask = await createNodeSecretMasker({ host, state, paths: services.paths })();
  expect(mask("kind: Secret walrus-1 walrus-2")).toBe("kind: Secret <secret> <secret>");

  site.operator.put("secrets/values", '\ufeff# a comment\r\nlogin: "walrus-2"\r\n');
  site.log.length = 0;
  expect((await apply()).status).toBe(0);
  expect(site.log).toEqual([]);
});

test("a change that fails on one controller restores the files and their sources on all", async () => {
  putSecrets(2);
  const { machine } = site.node("c1");
  const write = machine.files.write.bind(machine.files);
  const failOnce: typeof write = async (path, ...rest) => {
    if (path !== MANIFEST) return write(path, ...rest);
    Object.assign(machine.files, { write });
    return fail("EIO", "failed to write");
  };
  Object.assign(machine.files, { write: failOnce });
  expect((await apply()).all).toContain("rolled back; k0s was not restarted");
  expect(listVersions()).toEqual(["walrus-1"]);
});

test("an invalid file and a dropped object are refused, and so is a file whose old objects are unknown", async () => {
  site.operator.put("secrets/tls", 'a: 1\nlogin: "walrus-2\n');
  expect(await apply()).toMatchObject({ status: 1, all: expect.stringContaining("at line 2, column 8") });
  site.operator.put("secrets/tls", renderSecret("another", "walrus-2"));
  expect(await apply()).toMatchObject({ status: 1, all: expect.stringContaining("Secret/shop/tls") });
  expect(listVersions()).toEqual(["walrus-1"]);
  for (const name of NAMES) for (const path of PATHS.slice(2)) await site.node(name).machine.files.remove(path);
  expect(await apply()).toMatchObject({ status: 1, all: expect.stringContaining("cannot tell which objects") });
});

test("--prune deletes only the object that is dropped from the file", async () => {
  const tls = renderSecret("tls", "walrus-1");
  site.operator.put("secrets/tls", `${tls}---\n${renderSecret("old", "walrus-1")}`);
  await apply();
  site.operator.put("secrets/tls", tls);
  const { status, all } = await apply("--dry-run --prune site");
  expect([status, all]).toEqual([0, expect.stringContaining("Secret/shop/old")]);
  expect(all).not.toContain("Secret/shop/tls");
});

test("a file that changes on one controller is reported, and is neither used nor shown", async () => {
  const { machine, state, services } = site.node("c1");
  machine.put(CLUSTER_CA_KEY_PATH, "key");
  machine.put("/etc/corium/secrets/values", "login: walrus-3\n");
  site.operator.put("nodes/c1.yaml", state.baseline.get()?.document.text ?? "");
  expect((await run("apply c1 --file nodes/c1.yaml --dry-run")).all).toContain("is not applied: all controllers");
  const parse = (text: string, nowMs: number) => parseDocument(text, { nowMs });
  const renderVersion = RENDER_VERSION + 1;
  const before = machine.text("/etc/k0s/k0s.yaml");
  await machine.systemd.stop("k0scontroller.service");
  await rerenderIfNeeded({ host: machine, state, paths: services.paths, version: "9.0.0", parse, renderVersion });
  expect([state.baseline.get()?.renderVersion, machine.text("/etc/k0s/k0s.yaml")]).toEqual([renderVersion, before]);
  const readDigest = () => readClusterSettingsDigest(machine, site.documentOf("c1"));
  const digest = await readDigest();
  for (const path of [MANIFEST, "/etc/k0s/k0s.yaml"])
    machine.put(path, machine.text(path)?.replaceAll("walrus-1", "walrus-4") ?? "");
  expect(await readDigest()).not.toBe(digest);
  const { all } = await run("diff c1");
  expect(all).toContain(`${MANIFEST} was modified`);
  expect(all).toContain("differs from the content in use");
});
