// budget: 1200 s
/**
 * Tests what an HA cluster keeps across a reboot, a join and a failed add-on. Each test continues from the previous
 * one.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { sha256Of } from "../../lib/core/sha256.ts";
import { startChartRepository } from "../qemu/harness/chart-repository.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import {
  renderTestNodeDocument,
  FIRST_BOOT_TIMEOUT_MS,
  cctlJoinTokenArguments,
  type TestClusterNodeSpec,
} from "../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { NEEDS_REAL_PODS } from "./harness/workload.ts";

setDefaultTimeout(FIRST_BOOT_TIMEOUT_MS);

const lab = await createContainerTestLab();
const charts = await startChartRepository();
afterAll(async () => {
  charts.stop();
  await lab.close();
});
const { operator } = lab;

const fields = `network: { cni: custom, handover: { mode: manual, stack: site-cni } }
manifests:
  - name: site-cni
    files: [{ name: cni.yaml, content: "{ apiVersion: v1, kind: Namespace, metadata: { name: site-cni } }" }]
`;
const N1: TestClusterNodeSpec = { name: "n1", number: 11, role: "controller+worker", fields };
const N2: TestClusterNodeSpec = { name: "n2", number: 12, role: "controller", fields };
const CNI_FILE = "/etc/cni/net.d/10-site.conflist";
const CNI = JSON.stringify({ cniVersion: "1.0.0", name: "site", plugins: [{ type: "bridge" }] });
const IMAGE = "example.net/shop:1";
const WAIT = { limitMs: 180_000, everyMs: 1000 };
let n1: ContainerNode;

async function enroll(member: TestClusterNodeSpec, token?: string): Promise<ContainerNode> {
  const node = await lab.boot(member.name, member.number);
  await lab.enroll(node, renderTestNodeDocument(member, [N1, N2], token));
  await operator.waitInService(member.name, FIRST_BOOT_TIMEOUT_MS);
  return node;
}

const importedDigest = async (): Promise<string> =>
  (await n1.shell.run(`k0s ctr images list name==${IMAGE} | grep -o 'sha256:[0-9a-f]*'`)).stdout.trim();

/** Pushes a bundle in the format of `docker save`, with an image of its own under the tag `IMAGE`, and returns that image's digest. */
async function pushBundle(name: string): Promise<string> {
  const layer = await new Bun.Archive({ name }).bytes();
  const rootfs = { type: "layers", diff_ids: [`sha256:${sha256Of(layer)}`] };
  const bundle = new Bun.Archive({
    "layer.tar": layer,
    "config.json": JSON.stringify({ architecture: "amd64", os: "linux", rootfs }),
    "manifest.json": JSON.stringify([{ Config: "config.json", RepoTags: [IMAGE], Layers: ["layer.tar"] }]),
  });
  const path = join(operator.directory, `${name}.tar`);
  await Bun.write(path, await bundle.bytes());
  const before = await importedDigest();
  await operator.must(["images", "push", "n1", path, "--yes"]);
  await until(`k0s to import ${name}`, async () => (await importedDigest()) !== before, WAIT);
  return await importedDigest();
}

let newestDigest = "";

test("the first controller comes into service", async () => {
  n1 = await enroll(N1);
  await n1.shell.must(`mkdir -p /etc/cni/net.d && echo '${CNI}' >${CNI_FILE}`);
});

testNeeding([NEEDS_REAL_PODS], "a newer image bundle replaces a tag", async () => {
  const oldDigest = await pushBundle("shop-old");
  newestDigest = await pushBundle("shop-new");
  expect(newestDigest).not.toBe(oldDigest);
});

test("the CNI's configuration survives a reboot", async () => {
  await n1.reboot();
  await operator.waitInService("n1", FIRST_BOOT_TIMEOUT_MS);
  expect(await n1.shell.must(`cat ${CNI_FILE}`)).toBe(CNI);
});

testNeeding([NEEDS_REAL_PODS], "the newer image keeps the tag after k0s has imported all bundles again", async () => {
  // k0s starts the kubelet only after the import.
  await until("the kubelet to run", async () => (await n1.shell.run("pgrep -x kubelet")).exitCode === 0, WAIT);
  expect(await importedDigest()).toBe(newestDigest);
});

test("a controller that joins after the hand-over of the CNI does not bring the stack back", async () => {
  await until("the API server", async () => (await n1.shell.run("k0s kubectl get ns site-cni")).exitCode === 0, WAIT);
  await operator.must(["handover", "n1", "--yes"], FIRST_BOOT_TIMEOUT_MS);
  const n2 = await enroll(N2, await operator.must(cctlJoinTokenArguments("n1", N2)));
  expect(await n2.shell.must("ls /var/lib/k0s/manifests")).not.toContain("site-cni");
  expect(await operator.status("n2")).toMatchObject({ handover: { reason: "HandedOver", stack: "site-cni" } });
});

test("an apply to both controllers fails for a chart version that does not exist, and succeeds once it is corrected", async () => {
  const apply = async (version: string) => {
    const repository = { name: "site", url: charts.url };
    const addons = JSON.stringify([{ name: "hello", chart: "site/hello", version, repository }]);
    await Bun.write(
      join(operator.directory, "site.yaml"),
      `${renderTestNodeDocument(N1, [N1, N2])}addons: ${addons}\n`,
    );
    return await operator.cctl(["apply", "n1", "n2", "--file", "site.yaml", "--yes"], FIRST_BOOT_TIMEOUT_MS);
  };
  expect(await apply("9.9.9")).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/chart hello failed.*9\.9\.9/),
  });
  expect(await apply("1.2.3")).toMatchObject({ exitCode: 0 });
  expect(await n1.kubectl(["get", "charts", "-A", "-o", "jsonpath={.items[0].status.version}"])).toBe("1.2.3");
});
