// budget: 3600 s
/**
 * Upgrades three controllers and a worker that the last release has created, and rolls a controller back. The slots are
 * substitutes (rolling-upgrade/slots.ts). Each test continues from the previous one.
 */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { chooseTestK0s } from "../../sandbox/container/k0s.ts";
import { type ContainerLab, createContainerTestLab } from "../../sandbox/container/lab.ts";
import { LAST_RELEASE } from "../qemu/harness/released-image.ts";
import { createReplaceableCctl } from "../qemu/harness/replaceable-cctl.ts";
import { createTestSequence } from "../support/sequence.ts";
import { expectOneCluster } from "./cluster-file/checks.ts";
import { runCctlOrThrow, startCctl } from "./cluster-file/run.ts";
import { CLUSTER_FILE, SITE_CONTROLLERS, SITE_WORKERS, createSite } from "./cluster-file/site.ts";
import { createLifeSite } from "./cluster-life/site.ts";
import { eventually } from "./harness/eventually.ts";
import { buildContainerRelease, buildEarlierContainerRelease, installSlots } from "./rolling-upgrade/slots.ts";

// The releases are hard links into the build cache, so they must be on its filesystem.
const directory = mkdtempSync(join(import.meta.dir, "../../out/released-upgrade-"));
const older = await buildEarlierContainerRelease(directory, LAST_RELEASE);
const newer = await buildContainerRelease(directory, "0.3.0-dev", { buildOptions: chooseTestK0s().argv });
const cctl = createReplaceableCctl(join(older.root, "usr/bin/cctl"));
const lab = await createContainerTestLab({ nodeRoot: newer.root, cctl: cctl.path });
afterAll(async () => {
  await lab.close();
  cctl.remove();
  rmSync(directory, { recursive: true, force: true });
}, FIRST_BOOT_TIMEOUT_MS);

const boot: ContainerLab["boot"] = async (name, number) => {
  const node = lab.create(name, number);
  installSlots(node, [older, newer]);
  await node.start();
  return node;
};
const site = createLifeSite(createSite({ ...lab, boot }));
const step = createTestSequence(3 * FIRST_BOOT_TIMEOUT_MS);

async function expectHealthyWithOlder(...names: readonly string[]): Promise<void> {
  await eventually("every machine to be healthy", () => lab.operator.must(["status", "-f", CLUSTER_FILE, "--check"]));
  await expectOneCluster(site, site.file.machines);
  for (const { name } of site.file.machines) {
    const { version } = (names.includes(name) ? older : newer).release;
    expect([name, (await lab.operator.status(name))?.upgrade?.running.version]).toEqual([name, version]);
  }
}

step("the last release creates the cluster", async () => {
  site.file.machines = [...SITE_CONTROLLERS, ...SITE_WORKERS.slice(0, 1)];
  await site.bootAndClaim(site.file.machines);
  await site.apply();
  await expectHealthyWithOlder("c1", "c2", "c3", "w1");
  cctl.install(join(newer.root, "usr/bin/cctl"));
});

step("this cctl names the upgrade for a flag that these nodes do not know", async () => {
  const reset = ["reset", "w1", "--wipe-volumes", "--confirm", "w1"];
  const { exitCode, output } = await startCctl(lab.operator, reset).finished;
  expect([exitCode, output]).toEqual([
    1,
    expect.stringMatching(/w1 runs Corium 0\.2\.2\S*, which does not know wipeVolumes/),
  ]);
});

step("this cctl upgrades every node", async () => {
  await runCctlOrThrow(lab.operator, ["upgrade", "-f", CLUSTER_FILE, newer.bundle, "--yes"]);
  await expectHealthyWithOlder();
});

step("a controller rolls back, and the mixed cluster takes a change", async () => {
  await runCctlOrThrow(lab.operator, ["rollback", "c2", "--yes", "--ignore-cluster"]);
  site.file.blocks.all = { ...site.file.blocks.all, logs: { maxSize: "200Mi" } };
  await site.apply();
  await expectHealthyWithOlder("c2");
});
