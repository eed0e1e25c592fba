// budget: 3000 s
// needs: S3 server
/**
 * Runs the shortest cluster file on a real k0s: as a new cluster, and as one that 0.2.2 has created. The slots are
 * substitutes (rolling-upgrade/slots.ts). Each group has a cluster of its own; select one with `--name`.
 */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { chooseTestK0s } from "../../sandbox/container/k0s.ts";
import { type ContainerLab, createContainerTestLab } from "../../sandbox/container/lab.ts";
import { runIpCommands } from "../netboot/lan.ts";
import { createReplaceableCctl } from "../qemu/harness/replaceable-cctl.ts";
import { NEEDS_POSTGRES, isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { createTestSequence } from "../support/sequence.ts";
import { runCctlOrThrow } from "./cluster-file/run.ts";
import { CLUSTER_FILE, type SiteMachine, createSite } from "./cluster-file/site.ts";
import { describeRealLifeNeeding } from "./cluster-life/describe-life.ts";
import { type LifeSite, createLifeSite } from "./cluster-life/site.ts";
import { prepareBackupBlock, startBucket } from "./dead-site/bucket.ts";
import {
  expectRowsKept,
  preparePostgresBundle,
  readCommittedRows,
  renderPostgresManifest,
} from "./dead-site/postgres.ts";
import { type Outsider, addOutsider } from "./firewall/outsider.ts";
import { eventually } from "./harness/eventually.ts";
import { NEEDS_REAL_PODS, WORKLOAD_IMAGE } from "./harness/workload.ts";
import {
  type ContainerRelease,
  buildContainerRelease,
  buildEarlierContainerRelease,
  installSlots,
} from "./rolling-upgrade/slots.ts";
import { expectReadable, isInPlainText, writeSecret } from "./secret-encryption/secrets.ts";
import { findReachable } from "../firewall/probe.ts";

const C1: SiteMachine = { name: "c1", number: 11, role: "controller+worker" };
const W1: SiteMachine = { name: "w1", number: 21, role: "worker" };
const W2: SiteMachine = { name: "w2", number: 22, role: "worker" };

let outsider: Outsider;

/** Returns the whole `backup` block that 0.2.2 needs. Today its `s3` is enough. */
async function openSite({ lab }: LifeSite): Promise<{ readonly s3: object }> {
  const bucket = await startBucket();
  outsider = await addOutsider(lab);
  lab.onClose(() => (outsider.close(), bucket.stop()));
  return (await prepareBackupBlock(lab.operator, bucket.httpPort)) as { readonly s3: object };
}

const createPrivilegedPod = (site: LifeSite, name: string): Promise<string> =>
  site.node("c1").kubectl(["run", name, "--privileged", "--image", WORKLOAD_IMAGE, "--", "sleep", "3600"]);

async function destroyAndRestore(site: LifeSite): Promise<string> {
  await Promise.all(site.file.machines.map(({ name }) => site.lab.destroy(site.node(name))));
  await site.bootAndClaim(site.file.machines);
  return site.apply("--restore", "--powered-off", "c1");
}

describeRealLifeNeeding([NEEDS_POSTGRES, "S3 server"])("a new cluster from the shortest file", (step, sideStep) => {
  const getDatabase = (site: LifeSite) => ({ controller: site.node("c1"), workload: "deployment/db-w1" });

  async function expectClosed(site: LifeSite): Promise<void> {
    const [c1, w1] = [site.node("c1"), site.node("w1")];
    expect(await createPrivilegedPod(site, "root").catch(String)).toContain('violates PodSecurity "baseline:latest"');
    const pod = await c1.kubectl(["get", "pods", "-l", "app=db-w1", "-o", "jsonpath={.items[0].status.podIP}"]);
    await runIpCommands(outsider.enter, [`route replace ${pod} via ${w1.address}`]);
    const [api, database] = [`tcp ${w1.address} 7443`, `tcp ${pod} 5432`];
    expect(await findReachable(outsider.enter, [api, database, `tcp ${w1.address} 10250`])).toEqual([api]);
    // The same probe must reach the pod without the rules, or it proves nothing.
    await w1.shell.must("nft delete table inet corium");
    expect(await findReachable(outsider.enter, [database])).toEqual([database]);
    await site.lab.operator.must(["restart", "w1", "corium-firewall", "--yes"]);
  }

  step("runs PostgreSQL", async (site) => {
    site.file.machines = [C1, W1];
    const [{ s3 }] = await Promise.all([openSite(site), site.bootAndClaim(site.file.machines)]);
    const manifests = [{ name: "shop", files: [{ name: "db.yaml", content: renderPostgresManifest("w1") }] }];
    site.file.blocks = {
      all: { volumes: {}, backup: { s3 }, images: [preparePostgresBundle(site.lab.operator)] },
      controllers: { ha: { virtualIP: "10.0.2.100/24" }, manifests },
    };
    await site.apply();
  });
  sideStep("keeps a Secret out of the datastore's files", async (site) => {
    await writeSecret(site.node("c1"), "new");
    await site.node("c1").kubectl(["create", "configmap", "plain", "--from-literal", "a=the-value-of-plain"]);
    await eventually("etcd to write its files", () => isInPlainText(site.node("c1"), "plain"));
    expect(await isInPlainText(site.node("c1"), "new")).toBe(false);
  });
  sideStep("refuses a privileged pod, and lets no neighbor with a route reach a pod", expectClosed);
  step("comes back with every row and the same settings after it is destroyed", async (site) => {
    const rows = await readCommittedRows(getDatabase(site));
    await runCctlOrThrow(site.lab.operator, ["backup", "run", "-f", CLUSTER_FILE]);
    await destroyAndRestore(site);
    await expectRowsKept(getDatabase(site), rows);
    await expectReadable(site.node("c1"), ["new"]);
    await expectClosed(site);
  });
});

async function expectOldValues(site: LifeSite, name: string): Promise<void> {
  const { shell, address } = site.node(name);
  const kubelet = await eventually("the kubelet to run", () => shell.must("pgrep -ax kubelet"));
  expect([kubelet.includes("--root-dir=/var/lib/k0s/kubelet"), kubelet.includes("seccomp")]).toEqual([true, false]);
  const port = `tcp ${address} 10250`;
  await eventually(
    "the kubelet's port to be open",
    async () => (await findReachable(outsider.enter, [port])).length > 0,
  );
  expect(await shell.must("cat /etc/corium/config.yaml")).not.toContain("firewall");
}

async function expectOldControlPlane(site: LifeSite, name: string): Promise<void> {
  const c1 = site.node("c1");
  await eventually("a privileged pod to be accepted", () => createPrivilegedPod(site, name));
  // A pod without a controller would stop the next drain.
  await c1.kubectl(["delete", "pod", name, "--now"]);
  await writeSecret(c1, name);
  await eventually("the Secret to be stored in plain text", () => isInPlainText(c1, name));
  expect(await c1.shell.must("pgrep -ax kube-apiserver")).not.toContain("audit");
  await expectOldValues(site, "c1");
}

const UPGRADE_STEPS: Readonly<Record<string, (site: LifeSite, newer: ContainerRelease) => Promise<void>>> = {
  "is created and backed up by 0.2.2": async (site) => {
    site.file.machines = [C1, W1];
    const [backup] = await Promise.all([openSite(site), site.bootAndClaim(site.file.machines)]);
    site.file.blocks = { all: { backup: { ...backup, volumes: undefined } } };
    await site.apply();
    await expectOldControlPlane(site, "before");
    await runCctlOrThrow(site.lab.operator, ["backup", "run", "-f", CLUSTER_FILE]);
  },
  "upgrades with no pod refused and no port closed": async (site, newer) => {
    await runCctlOrThrow(site.lab.operator, ["upgrade", "c1", "w1", newer.bundle, "--yes"]);
    expect(await site.apply()).toContain("to turn it on, write `kubernetes: { podSecurity: { level: baseline } }`");
    await expectOldControlPlane(site, "upgraded");
    await expectOldValues(site, "w1");
  },
  "gives a joining node the old values": async (site) => {
    site.file.machines = [C1, W1, W2];
    await site.bootAndClaim([W2]);
    await site.apply();
    await expectOldValues(site, "w2");
  },
  "rolls a node back after an ordinary apply": async (site) => {
    site.file.blocks.workers = { logs: { maxSize: "200Mi" } };
    expect(await site.apply()).not.toContain("ENDS THE ROLLBACK");
    await runCctlOrThrow(site.lab.operator, ["rollback", "w1", "--yes", "--ignore-cluster"]);
    const status = await site.lab.operator.status("w1");
    expect([status?.os.booted.version, status?.config.state]).toEqual([expect.stringMatching(/^0\.2\.2/), "in-sync"]);
    await expectOldValues(site, "w1");
  },
  "restores the backup of 0.2.2 with the old values": async (site) => {
    await site.lab.destroy(site.node("w2"));
    site.file.machines = [C1, W1];
    await destroyAndRestore(site);
    await expectReadable(site.node("c1"), ["before"]);
    await expectOldControlPlane(site, "restored");
    await expectOldValues(site, "w1");
  },
};

/** The first step has machines and a cctl of 0.2.2. The later ones have those of this release. */
describe("a cluster from a plain file of 0.2.2", () => {
  const needs = [NEEDS_REAL_PODS, "S3 server"];
  if (!needs.every(isPrerequisiteMet))
    return Object.keys(UPGRADE_STEPS).forEach((name) => testNeeding(needs, name, () => undefined));
  let [site, newer, useThisRelease]: [LifeSite?, ContainerRelease?, (() => void)?] = [];
  beforeAll(async () => {
    // The releases are hard links into the build cache, so they must be on its filesystem.
    const directory = mkdtempSync(join(import.meta.dir, "../../out/safe-defaults-"));
    const older = await buildEarlierContainerRelease(directory, "cb540977");
    const release = await buildContainerRelease(directory, "0.3.0-dev", { buildOptions: chooseTestK0s().argv });
    const cctl = createReplaceableCctl(join(older.root, "usr/bin/cctl"));
    const lab = await createContainerTestLab({ nodeRoot: release.root, cctl: cctl.path });
    lab.onClose(async () => (cctl.remove(), rmSync(directory, { recursive: true, force: true })));
    let isOld = true;
    const boot: ContainerLab["boot"] = async (name, number) => {
      const node = lab.create(name, number);
      installSlots(node, isOld ? [older, release] : [release]);
      await node.start();
      return node;
    };
    [site, newer] = [createLifeSite(createSite({ ...lab, boot })), release];
    useThisRelease = () => {
      if (isOld) cctl.install(join(release.root, "usr/bin/cctl"));
      isOld = false;
    };
  }, 6 * FIRST_BOOT_TIMEOUT_MS);
  afterAll(() => site?.lab.close(), FIRST_BOOT_TIMEOUT_MS);
  const next = createTestSequence(3 * FIRST_BOOT_TIMEOUT_MS);
  for (const [name, run] of Object.entries(UPGRADE_STEPS)) next(name, () => run(site!, newer!).then(useThisRelease));
});
