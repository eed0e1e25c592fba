/**
 * Test cases that kill `cluster apply` at 20 seeded moments and then run the same command again.
 *
 * A moment is a milestone plus a seeded delay. After each milestone cctl still has to wait for a node, so every kill
 * hits a running process. A run that follows a kill is first given time to print something.
 */
import { expect } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { readFileOrEmpty } from "../../../sandbox/container/process.ts";
import { until } from "../../../sandbox/until.ts";
import { startChartRepository } from "../../qemu/harness/chart-repository.ts";
import { renderHelloAddonYaml } from "../../qemu/harness/documents.ts";
import { createSeededFloatGenerator } from "../../qemu/harness/write-log.ts";
import { testSeed } from "../../support/seed.ts";
import { eventually } from "../harness/eventually.ts";
import { expectApplyChangesNothing, expectNothingPending, expectOneCluster, snapshotNodes } from "./checks.ts";
import { runCctlOrThrow, startCctl } from "./run.ts";
import { CLUSTER_APPLY, type Site, SITE_CONTROLLERS, SITE_MACHINES, type SiteMachine, SUBNET_MEMBERS } from "./site.ts";

const MAX_DELAY_MS = 250;
const random = createSeededFloatGenerator(testSeed());

interface Milestone {
  readonly name: string;
  readonly isReached: (site: Site, output: string) => boolean;
}

const started: Milestone = { name: "cctl has started", isReached: () => true };
const printed = (pattern: RegExp): Milestone => ({
  name: `cctl has printed ${pattern}`,
  isReached: (_, output) => pattern.test(output),
});
const hasFile = (machine: string, what: string, path: string): Milestone => ({
  name: `${machine} has ${what}`,
  isReached: (site, output) => output !== "" && existsSync(join(site.node(machine).directory, path)),
});
const hasDocument = (machine: string): Milestone => hasFile(machine, "its document", "state/etc/corium/config.yaml");
const hasToken = (machine: string): Milestone => hasFile(machine, "its token", "state/etc/corium/secrets/join-token");
const hasStartedEtcd = (machine: string): Milestone => hasFile(machine, "started etcd", "var/lib/k0s/etcd");
const isInService = (machine: string): Milestone => hasFile(machine, "finished its first boot", "state/bootstrapped");
const haveAddon = (count: number): Milestone => ({
  name: `${count} controllers have the add-on's files`,
  isReached: (site, output) =>
    output !== "" &&
    SITE_CONTROLLERS.filter(({ name }) =>
      readFileOrEmpty(join(site.node(name).directory, "state/etc/k0s/k0s.yaml")).includes("site/hello"),
    ).length >= count,
});

const BRING_UP = [
  started,
  printed(/./),
  hasDocument("c1"),
  hasDocument("w2"),
  hasStartedEtcd("c1"),
  isInService("c1"),
  hasToken("c2"),
  hasStartedEtcd("c2"),
  isInService("c2"),
  hasToken("c3"),
  hasStartedEtcd("c3"),
  hasToken("w1"),
];
const NEW_WORKER = [printed(/./), hasDocument("w3"), hasToken("w3")];
const NEW_ADDON = [
  printed(/./),
  haveAddon(1),
  haveAddon(3),
  printed(/restarting k0s/),
  printed(/(restarting k0s[^]*){2}/),
];

async function applyDespiteKills(site: Site, milestones: readonly Milestone[]): Promise<void> {
  const argv = [...CLUSTER_APPLY, "--yes"];
  for (const { name, isReached } of milestones) {
    const delayMs = Math.floor(random() * MAX_DELAY_MS);
    const run = startCctl(site.lab.operator, argv);
    const isDue = async (): Promise<boolean> => run.process.exitCode !== null || isReached(site, run.output());
    try {
      await until(name, isDue, { limitMs: 300_000, everyMs: 10 });
      await Bun.sleep(delayMs);
    } finally {
      run.process.kill("SIGKILL");
    }
    const { exitCode, output } = await run.finished;
    if (run.process.signalCode !== "SIGKILL")
      throw new Error(`cctl exited with ${exitCode} before it could be killed (${name}):\n${output}`);
    process.stdout.write(`killed ${delayMs} ms after: ${name}\n`);
  }
  await runCctlOrThrow(site.lab.operator, argv);
}

const ADDED_WORKER: SiteMachine = { name: "w3", number: 23, role: "worker" };
const GROWN_MACHINES = [...SITE_MACHINES, ADDED_WORKER];

export async function expectKilledBringUpFinishes(site: Site): Promise<void> {
  await site.bootAndClaim(SITE_MACHINES);
  site.writeFile(SITE_MACHINES);
  await applyDespiteKills(site, BRING_UP);
  await expectNothingPending(site, SITE_MACHINES);
  await expectOneCluster(site, SITE_MACHINES);
}

export async function expectWorkerAdded(site: Site): Promise<void> {
  site.writeFile(SITE_MACHINES, SUBNET_MEMBERS);
  await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--yes"]);
  const names = [...site.nodes.keys()];
  const before = await snapshotNodes(site);
  await site.bootAndClaim([ADDED_WORKER]);
  site.writeFile(GROWN_MACHINES, SUBNET_MEMBERS);
  await applyDespiteKills(site, NEW_WORKER);
  await expectNothingPending(site, GROWN_MACHINES);
  await expectOneCluster(site, GROWN_MACHINES);
  expect(await snapshotNodes(site, names)).toEqual(before);
}

export async function expectAddonAdded(site: Site): Promise<void> {
  const workers = GROWN_MACHINES.filter(({ role }) => role === "worker").map(({ name }) => name);
  const before = await snapshotNodes(site, workers);
  const charts = await startChartRepository();
  try {
    site.writeFile(GROWN_MACHINES, {
      ...SUBNET_MEMBERS,
      controllers: parse(renderHelloAddonYaml(charts.url)) as object,
    });
    await applyDespiteKills(site, NEW_ADDON);
    await expectNothingPending(site, GROWN_MACHINES);
    const argv = ["get", "charts", "-n", "kube-system", "-o", "jsonpath={.items[*].status.version}"];
    await eventually("the add-on to be installed", async () => (await site.node("c1").kubectl(argv)) === "1.2.3");
  } finally {
    charts.stop();
  }
  const statuses = await Promise.all(SITE_CONTROLLERS.map(({ name }) => site.lab.operator.status(name)));
  const digests = new Set(statuses.map((status) => status?.config.clusterDigest));
  expect([...digests]).toEqual([expect.stringMatching(/^[\da-f]{64}$/)]);
  await expectOneCluster(site, GROWN_MACHINES);
  expect(await snapshotNodes(site, workers)).toEqual(before);
  await expectApplyChangesNothing(site);
}
