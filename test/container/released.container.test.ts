// budget: 5400 s
// needs: S3 server
/**
 * Mixes the last release with this source tree: its cctl with these nodes, and this cctl with its nodes and its store.
 * The release is built from the repository's history. Each test of a group continues from the previous one.
 */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { cpSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { type ContainerLabOptions, createContainerTestLab } from "../../sandbox/container/lab.ts";
import { cctlPath } from "../../sandbox/qemu/node.ts";
import { until } from "../../sandbox/until.ts";
import { LAST_RELEASE, buildReleasedContainerRoot } from "../qemu/harness/released-image.ts";
import { createReplaceableCctl } from "../qemu/harness/replaceable-cctl.ts";
import { testNeeding } from "../runner/needs.ts";
import { createTestSequence } from "../support/sequence.ts";
import { expectApplyChangesNothing, expectNothingPending, expectOneCluster } from "./cluster-file/checks.ts";
import { runCctlOrThrow } from "./cluster-file/run.ts";
import { CLUSTER_FILE, KUBECONFIG_FILE, type SiteMachine, createSite } from "./cluster-file/site.ts";
import { expectSkippedWorkerCatchesUp } from "./cluster-life/membership.ts";
import { FIREWALL, type LifeSite, createLifeSite } from "./cluster-life/site.ts";
import { prepareBackupBlock, startBucket } from "./dead-site/bucket.ts";
import { eventually } from "./harness/eventually.ts";

const C1: SiteMachine = { name: "c1", number: 11, role: "controller+worker" };
const C2: SiteMachine = { name: "c2", number: 12, role: "controller" };
const W1: SiteMachine = { name: "w1", number: 21, role: "worker" };
const W2: SiteMachine = { name: "w2", number: 22, role: "worker" };
/** A site has a virtual IP unless its blocks say otherwise. */
const VIP_BLOCKS = { all: { firewall: FIREWALL } };
const SYSCTL = "net.ipv4.tcp_fin_timeout";

const releasedRoot = await buildReleasedContainerRoot(LAST_RELEASE);
const releasedCctl = join(releasedRoot, "usr/bin/cctl");
const cctl = createReplaceableCctl(releasedCctl);
afterAll(() => cctl.remove());

/** Declares a group of tests with machines of its own, whose operator starts with the released cctl. */
function describeMix(
  title: string,
  options: ContainerLabOptions,
  steps: Readonly<Record<string, (site: LifeSite) => Promise<void>>>,
): void {
  describe(title, () => {
    let site: LifeSite;
    beforeAll(async () => {
      cctl.install(releasedCctl);
      site = createLifeSite(createSite(await createContainerTestLab({ ...options, cctl: cctl.path })));
    }, FIRST_BOOT_TIMEOUT_MS);
    afterAll(() => site.lab.close(), FIRST_BOOT_TIMEOUT_MS);
    const next = createTestSequence(FIRST_BOOT_TIMEOUT_MS);
    for (const [name, run] of Object.entries(steps)) next(name, () => run(site));
  });
}

const waitUntilHealthy = ({ lab }: LifeSite, nodes: readonly string[]): Promise<string> =>
  eventually("every node to be healthy", () => lab.operator.must(["status", ...nodes, "--check"]));

async function createClusterWithVip(site: LifeSite, machines: readonly SiteMachine[]): Promise<void> {
  Object.assign(site.file, { machines, blocks: VIP_BLOCKS });
  await site.bootAndClaim(machines);
  expect(await site.apply()).toContain("cluster demo: applied");
  await expectOneCluster(site, machines);
}

async function expectSettingChanges(site: LifeSite): Promise<void> {
  for (const { name } of site.file.machines) site.edit(name, { document: { node: { sysctls: { [SYSCTL]: "45" } } } });
  await site.apply();
  for (const { name } of site.file.machines)
    expect([name, await site.node(name).shell.must(`sysctl -n ${SYSCTL}`)]).toEqual([name, "45"]);
  await expectNothingPending(site, site.file.machines);
}

describeMix(
  "the released cctl with these nodes",
  {},
  {
    "creates a cluster from a file": (site) => createClusterWithVip(site, [C1, C2, W1]),
    "shows the status of every machine": async (site) => {
      const output = await waitUntilHealthy(site, ["-f", CLUSTER_FILE]);
      for (const { name } of site.file.machines)
        expect(output).toMatch(new RegExp(`^node +${name}, .*in-service(?:$|, healthy)`, "m"));
    },
    "reports no change in a second run": async (site) => {
      await expectApplyChangesNothing(site);
    },
    "changes a setting of every machine": expectSettingChanges,
    "applies a document to one node": async (site) => {
      const { operator } = site.lab;
      const document = await site.node("w1").shell.must("cat /etc/corium/config.yaml");
      await Bun.write(join(operator.directory, "w1.yaml"), document.replace(/(fin_timeout"?: *["']?)45/, "$150"));
      await runCctlOrThrow(operator, ["apply", "w1", "--file", "w1.yaml", "--confirm-within", "10m", "--yes"]);
      await runCctlOrThrow(operator, ["confirm", "w1"]);
      expect(await site.node("w1").shell.must(`sysctl -n ${SYSCTL}`)).toBe("50");
    },
    "changes a setting that the controllers share": async (site) => {
      await runCctlOrThrow(site.lab.operator, ["cluster", "sans", "c1", "c2", "--add", "k8s.example.net", "--yes"]);
      for (const name of ["c1", "c2"])
        expect(await site.node(name).shell.must("cat /etc/k0s/k0s.yaml")).toContain("k8s.example.net");
      await expectNothingPending(site, site.file.machines);
    },
    "shuts the cluster down, and it comes back": async (site) => {
      // The nodes now differ from the file, for which `status -f --check` exits with 5.
      const names = [...site.nodes.keys()];
      await waitUntilHealthy(site, names);
      await runCctlOrThrow(site.lab.operator, ["cluster", "shutdown", "-f", CLUSTER_FILE, "--yes"]);
      const nodes = [...site.nodes.values()];
      const areAllOff = async (): Promise<boolean> => nodes.every((node) => node.launcherPid() === undefined);
      await until("every machine to be off", areAllOff, { limitMs: FIRST_BOOT_TIMEOUT_MS / 2 });
      await Promise.all(nodes.map((node) => node.start()));
      await expectOneCluster(site, site.file.machines);
      await waitUntilHealthy(site, names);
    },
  },
);

describeMix(
  "this cctl with released nodes and a released store",
  { nodeRoot: releasedRoot },
  {
    "reports no change in a cluster that the released cctl has created": async (site) => {
      await createClusterWithVip(site, [C1, W1, W2]);
      const readKubeconfig = (): string => readFileSync(join(site.lab.operator.directory, KUBECONFIG_FILE), "utf8");
      const kubeconfig = readKubeconfig();
      cctl.install(cctlPath);
      expect(await expectApplyChangesNothing(site)).toContain("in service, healthy, and match the file");
      expect(readKubeconfig() === kubeconfig).toBe(true);
    },
    "changes a setting of every machine": expectSettingChanges,
    "skips a worker that is off, which catches up later": expectSkippedWorkerCatchesUp,
    "removes a running worker": async (site) => {
      site.file.machines = site.file.machines.filter(({ name }) => name !== "w2");
      expect(await site.followHint(await site.apply())).toContain("w2: drained; reset; removed from the cluster");
      await expectOneCluster(site, site.file.machines);
      await site.lab.destroy(site.node("w2"));
    },
    "replaces a dead worker": async (site) => {
      await site.lab.destroy(site.node("w1"));
      site.edit("w1", { number: 23 });
      await site.bootAndClaim(site.file.machines.filter(({ name }) => name === "w1"));
      await site.followHint(await site.expectRefusal());
      await expectOneCluster(site, site.file.machines);
      await expectNothingPending(site, site.file.machines);
    },
    "adds a controller with the VRRP password of the released store": async (site) => {
      site.file.machines = [...site.file.machines, C2];
      await site.bootAndClaim([C2]);
      await site.apply();
      await expectOneCluster(site, site.file.machines);
    },
    "restores a deleted kubeconfig without issuing a new key": async (site) => {
      rmSync(join(site.lab.operator.directory, KUBECONFIG_FILE));
      expect(await site.apply()).not.toContain("issued a new key");
    },
    "prints a node's running document": async ({ lab }) => {
      expect(await lab.operator.must(["status", "c1", "--document"])).toContain("role: controller+worker");
    },
    "leaves a store with which the released cctl reports no change": async (site) => {
      site.writeFile(site.file.machines, site.file.blocks);
      cctl.install(releasedCctl);
      await expectApplyChangesNothing({ ...site, nodes: new Map([...site.nodes].filter(([name]) => name !== "w2")) });
    },
  },
);

testNeeding(
  ["S3 server"],
  "one command restores the backup and the volume repository of a released node, with the released store",
  async () => {
    const machines: readonly SiteMachine[] = [{ name: "s1", number: 11, role: "single" }];
    const bucket = await startBucket();
    cctl.install(releasedCctl);
    const old = createLifeSite(createSite(await createContainerTestLab({ nodeRoot: releasedRoot, cctl: cctl.path })));
    const site = createLifeSite(createSite(await createContainerTestLab()));
    try {
      const backup = await prepareBackupBlock(old.lab.operator, bucket.httpPort, { directories: ["/srv/shop"] });
      for (const { file } of [old, site])
        Object.assign(file, { machines, blocks: { ...file.blocks, all: { ...file.blocks.all, backup } } });
      await old.bootAndClaim(machines);
      await old.node("s1").shell.must("mkdir -p /srv/shop && echo 42 >/srv/shop/orders");
      await old.apply();
      await old
        .node("s1")
        .kubectl(["apply", "-f", "-"], "{ apiVersion: v1, kind: Namespace, metadata: { name: shop } }");
      await runCctlOrThrow(old.lab.operator, ["backup", "run", "s1"]);
      await old.lab.destroy(old.node("s1"));
      cpSync(old.lab.operator.directory, site.lab.operator.directory, { recursive: true });
      await site.bootAndClaim(machines);
      expect(await site.apply("--restore", "--powered-off", "s1")).toContain(
        "s1: restored the cluster from corium-s1-",
      );
      expect(await site.node("s1").shell.must("cat /srv/shop/orders")).toBe("42");
      expect(await site.node("s1").kubectl(["get", "namespace", "shop", "-o", "name"])).toContain("shop");
    } finally {
      await Promise.all([old.lab.close(), site.lab.close(), bucket.stop()]);
    }
  },
  3 * FIRST_BOOT_TIMEOUT_MS,
);
