/** Add-ons on a real k0s. The list of steps and the one-node example each need an empty site. */
import { expect } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { zstdDecompressSync } from "node:zlib";
import { parse } from "yaml";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { runOnSandboxHost } from "../../../sandbox/container/process.ts";
import { createTestCa, startTestHttpServer } from "../../qemu/harness/http.ts";
import { getFileBesideBundle, NEEDS_TRAEFIK } from "../../runner/needs.ts";
import { packTestChart } from "../../support/chart-file.ts";
import { examplesDirectory } from "../../support/examples.ts";
import { runCctlOrThrow } from "../cluster-file/run.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { WORKLOAD_IMAGE, renderWebServerManifest } from "../harness/workload.ts";

type Steps = readonly (readonly [title: string, run: (site: LifeSite) => Promise<void>, needs?: readonly string[]])[];

const MACHINE = { name: "s1", number: 11, role: "single" } as const;
const PASSWORD = '#hunter2: "a" \\ *';
/** Nothing listens on this port of the node. */
const MISSING_IMAGE = "127.0.0.1:1/missing:1";

const put = ({ lab }: LifeSite, name: string, content: string | Uint8Array): void =>
  writeFileSync(join(lab.operator.directory, name), content);

const renderConfigMap = (name: string, text: string): string =>
  JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { text } });

const readConfigMap = (site: LifeSite, name: string): Promise<string> =>
  site.node("s1").kubectl(["get", "configmap", name, "-o", "jsonpath={.data.text}"]);

function setAddon(site: LifeSite, addon: { readonly name: string } & Record<string, unknown>): void {
  const controllers: { addons?: readonly { readonly name: string }[] } = site.file.blocks.controllers ?? {};
  const others = (controllers.addons ?? []).filter(({ name }) => name !== addon.name);
  site.file.blocks.controllers = { ...controllers, addons: [...others, addon] };
}

async function setChartFile(site: LifeSite, name: string, template: string, fields: object = {}): Promise<void> {
  const { addon, bytes } = await packTestChart(name, template);
  put(site, addon.chart, bytes);
  setAddon(site, { ...addon, ...fields });
}

async function expectChartsInstalled(site: LifeSite): Promise<void> {
  const ca = await createTestCa();
  const { bytes } = await packTestChart("stock", renderConfigMap("stock", "private"));
  const index = { apiVersion: "v1", entries: { stock: [{ name: "stock", version: "1.0.0", urls: ["stock.tgz"] }] } };
  const server = startTestHttpServer({
    tls: await ca.server(),
    respond({ url, headers }) {
      if (headers.get("authorization") !== `Basic ${btoa(`007:${PASSWORD}`)}`) return new Response("", { status: 401 });
      return url.endsWith(".tgz") ? new Response(Buffer.from(bytes)) : Response.json(index);
    },
  });
  site.lab.onClose(() => server.stop());
  const repository = {
    name: "depot",
    url: server.url,
    user: "007",
    passwordFrom: { file: "/etc/corium/secrets/charts" },
  };
  site.file.machines = [MACHINE];
  site.file.blocks.all = { ...site.file.blocks.all, trust: { certificates: [ca.cert] } };
  setAddon(site, { name: "stock", chart: "depot/stock", version: "1.0.0", repository });
  await setChartFile(site, "till", renderConfigMap("till", "first"));
  put(site, "password", PASSWORD);
  await site.bootAndClaim([MACHINE]);
  expect(await site.apply("--secret", "charts=password")).not.toMatch(/hunter2|if it was uninstalled/);
  // The later steps restart k0s, and must succeed without the repository.
  server.stop();
  expect([await readConfigMap(site, "stock"), await readConfigMap(site, "till")]).toEqual(["private", "first"]);
}

async function expectChangedFileUpgrades(site: LifeSite): Promise<void> {
  await setChartFile(site, "till", renderConfigMap("till", "second"));
  expect(await site.apply()).not.toContain("hunter2");
  expect(await readConfigMap(site, "till")).toBe("second");
}

async function expectPasswordHidden(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  await operator.must(["support", "s1", "--file", "support.tar.zst"]);
  const archive = zstdDecompressSync(readFileSync(join(operator.directory, "support.tar.zst")));
  expect([archive.includes("depot/stock"), archive.includes("hunter2")]).toEqual([true, false]);
  expect((await site.node("s1").shell.run("journalctl | grep -c hunter2")).stdout.trim()).toBe("0");
}

async function expectChartFileRestored(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  await runCctlOrThrow(operator, ["backup", "s1", "--file", "backup.age", "--yes"]);
  await site.lab.destroy(site.node("s1"));
  await operator.must(["forget", "s1", "--yes"]);
  await site.bootAndClaim([MACHINE]);
  await runCctlOrThrow(operator, ["restore", "s1", "backup.age", "--powered-off", "s1", "--yes"]);
  const sha256 = sha256Of(readFileSync(join(operator.directory, "till.tgz")));
  expect(await site.node("s1").shell.must("sha256sum /etc/corium/secrets/chart-*")).toContain(sha256);
  expect(await readConfigMap(site, "till")).toBe("second");
}

async function expectAddonGetsNewBundle(site: LifeSite): Promise<void> {
  await withTraefikFiles(async (chart, image) => {
    site.file.blocks.all = { ...site.file.blocks.all, images: [image] };
    put(site, "traefik.tgz", chart);
    const values = { service: { spec: { type: "ClusterIP" } } };
    setAddon(site, { name: "traefik", version: "41.3.0", chart: "./traefik.tgz", sha256: sha256Of(chart), values });
    await site.apply();
  });
  const ready = ["get", "deployment", "traefik", "-o", "jsonpath={.status.readyReplicas}"];
  expect(await site.node("s1").kubectl(ready)).toBe("1");
}

async function expectCausesNamed(site: LifeSite): Promise<void> {
  const spec = { storageClassName: "", accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } };
  const objects = [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "data" }, spec },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "front" },
      spec: { type: "LoadBalancer", ports: [{ port: 80 }] },
    },
  ].map((object) => JSON.stringify(object, undefined, 1));
  const server = renderWebServerManifest("stuck").replace(WORKLOAD_IMAGE, MISSING_IMAGE);
  await setChartFile(site, "stuck", [...objects, server].join("\n---\n"), { timeout: "45s" });
  const output = await site.apply().catch(String);
  const causes = [
    "default/front has no address",
    "default/data has no StorageClass",
    `${MISSING_IMAGE} cannot be pulled`,
  ];
  const failure = /chart stuck failed: .*/.exec(output)?.[0];
  for (const text of [...causes, "deadline"]) expect(failure).toContain(text);
  await eventually("the status to name the causes", async () => {
    const { stdout } = await site.lab.operator.cctl(["status", "s1"]);
    return causes.every((cause) => stdout.includes(cause));
  });
}

export const ADDON_SOURCE_STEPS: Steps = [
  ["a new cluster installs a chart file, and a chart that needs a password", expectChartsInstalled],
  ["a changed chart file of the same version upgrades the release", expectChangedFileUpgrades],
  ["the password is neither in the journal nor in the support archive", expectPasswordHidden],
  ["a restore brings the chart file back on a blank machine", expectChartFileRestored],
  ["one apply adds an add-on and the bundle with its image", expectAddonGetsNewBundle, NEEDS_TRAEFIK],
  ["an add-on fails after its timeout, and names the Service, the claim and the image", expectCausesNamed],
];

const PAGE_PASSWORD = "change-me";

async function waitForPage(site: LifeSite, starts: number): Promise<void> {
  const argv = [
    ...site.lab.network.enter,
    "curl",
    "-s",
    "-m",
    "5",
    "--user",
    `admin:${PAGE_PASSWORD}`,
    "--noproxy",
    "*",
    `http://${site.node("s1").address}/`,
  ];
  await eventually(`the page to list ${starts} starts`, async () => {
    const { stdout } = await runOnSandboxHost(argv);
    return (stdout.match(/^started at/gm) ?? []).length >= starts;
  });
}

async function withTraefikFiles(work: (chart: Buffer, image: object) => Promise<unknown>): Promise<void> {
  const image = getFileBesideBundle("traefik-image.tar");
  const server = startTestHttpServer({ directory: dirname(image) });
  try {
    const sha256 = sha256Of(readFileSync(image));
    await work(readFileSync(getFileBesideBundle("traefik.tgz")), {
      name: "traefik",
      sha256,
      url: `${server.url}/traefik-image.tar`,
    });
  } finally {
    server.stop();
  }
}

export async function expectOneNodeExampleAnswers(site: LifeSite): Promise<void> {
  const text = readFileSync(join(examplesDirectory, "31-one-node-application.yaml"), "utf8");
  const { cluster, volumes, node, kubernetes, addons, manifests } = parse(text) as Record<string, object> & {
    addons: [{ name: string }];
  };
  await withTraefikFiles(async (chart, image) => {
    site.file.machines = [MACHINE];
    site.file.blocks = {
      all: { cluster, volumes, node, kubernetes, images: [image] },
      controllers: { ha: undefined, manifests },
    };
    put(site, "traefik.tgz", chart);
    const metadata = { name: "hello", namespace: "default" };
    const secret = { apiVersion: "v1", kind: "Secret", metadata, stringData: { PASSWORD: PAGE_PASSWORD } };
    mkdirSync(join(site.lab.operator.directory, "secrets"), { recursive: true });
    put(site, "secrets/hello", JSON.stringify(secret));
    setAddon(site, { ...addons[0], repository: undefined, chart: "./traefik.tgz", sha256: sha256Of(chart) });
    await site.bootAndClaim([MACHINE]);
    await site.apply();
  });
  await waitForPage(site, 1);
  await site.node("s1").kubectl(["rollout", "restart", "deployment/hello"]);
  await waitForPage(site, 2);
}
