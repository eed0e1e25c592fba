// budget: 900 s
/**
 * A single node is lost, and its backup is restored onto a new machine at a new address.
 * CORIUM_RESTORE_ROUNDS=N restores each backup N times in a row, each time onto another blank machine.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { serveCharts } from "../qemu/harness/chart-repository.ts";
import { setFault } from "../qemu/harness/inside.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../support/until.ts";
import { documentOf, IN_SERVICE_MS, type Member } from "./harness/cluster.ts";
import { type Lab, openLab } from "./harness/lab.ts";
import type { ContainerNode } from "./harness/node.ts";
import { listObjects } from "./harness/objects.ts";
import { fetchPage, REAL_PODS, volumeChart, webServer } from "./harness/workload.ts";

setDefaultTimeout(2 * IN_SERVICE_MS);

const FIRST_SPARE = 30;
const ROUNDS = Number(process.env["CORIUM_RESTORE_ROUNDS"] ?? "1");
if (!Number.isInteger(ROUNDS) || ROUNDS < 1 || FIRST_SPARE + ROUNDS > 99)
  throw new Error(`CORIUM_RESTORE_ROUNDS must be a whole number from 1 to ${99 - FIRST_SPARE}`);
const rounds = Array.from({ length: ROUNDS }, (_, index) => index + 1);
const PATIENT = { limitMs: 300_000, everyMs: 1000 };

let lab: Lab;
let charts: Awaited<ReturnType<typeof serveCharts>>;

function useLab(volumeNode: string): void {
  beforeAll(async () => {
    [lab, charts] = await Promise.all([openLab(), serveCharts(volumeChart(volumeNode))]);
  });
  afterAll(async () => {
    charts.stop();
    await lab.close();
  });
}

const addonFields = (): string =>
  `addons: [{ name: shop, chart: test/hello, version: 1.2.3, namespace: default, repository: { name: test, url: "${charts.url}" } }]\n`;

const restore = (name: string, ...flags: readonly string[]) =>
  lab.operator.cctl(["restore", name, "backup.age", ...flags], 2 * IN_SERVICE_MS);

async function restoreToEnd(name: string, ...flags: readonly string[]): Promise<string> {
  const printed = await lab.operator.must(["restore", name, "backup.age", "--yes", ...flags], 2 * IN_SERVICE_MS);
  expect(printed).toEndWith("finished: the workload is running\n");
  return printed;
}

async function boot(name: string, number: number): Promise<ContainerNode> {
  const node = await lab.boot(name, number);
  if (lab.k0s.isReal) return node;
  // k0s 1.35 keeps its add-ons in a stack directory, so a restore has more to lose there.
  await setFault(node.shell, "helm-directory");
  await setFault(node.shell, "chart-volume", "shop");
  return node;
}

/** Makes the backup once everything runs, and returns the objects that are in it. */
async function backUp(controller: ContainerNode): Promise<readonly string[]> {
  const phase = ["get", "pvc", "shop-data", "-n", "default", "-o", "jsonpath={.status.phase}"];
  await until(
    "the add-on's claim is bound",
    async () => (await controller.kubectl(phase).catch(() => "")) === "Bound",
    PATIENT,
  );
  if (lab.k0s.isReal) {
    expect(await fetchPage(controller, "shop")).toBe("shop\n");
    await controller.kubectl(["wait", "-A", "--all", "--for=condition=Available", "--timeout=170s", "deployments"]);
  }
  const before = await listObjects(controller, lab.k0s);
  await lab.operator.must(["backup", controller.name, "--file", "backup.age"], IN_SERVICE_MS);
  const after = new Set(await listObjects(controller, lab.k0s));
  await controller.kubectl(["apply", "-f", "-"], "{ apiVersion: v1, kind: Namespace, metadata: { name: made-later } }");
  const objects = before.filter((object) => after.has(object));
  for (const name of [
    "ServiceAccount kube-system/kube-proxy",
    "ServiceAccount kube-system/kube-router",
    "PersistentVolumeClaim default/shop-data",
  ])
    expect(objects).toContainEqual(expect.stringContaining(`${name} `));
  return objects;
}

async function listReadyNodes(controller: ContainerNode): Promise<readonly string[]> {
  const { items } = JSON.parse(await controller.kubectl(["get", "nodes", "-o", "json"])) as {
    items: { metadata: { name: string }; status?: { conditions?: { type: string; status: string }[] } }[];
  };
  return items
    .filter(
      (node) => node.status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true,
    )
    .map(({ metadata }) => metadata.name);
}

/** Nothing is waited for before the first checks: when the command has ended, the cluster must be usable. */
async function expectRestored(
  node: ContainerNode,
  objects: readonly string[],
  nodes: readonly string[],
): Promise<void> {
  expect(await listReadyNodes(node)).toEqual(nodes);
  if (lab.k0s.isReal) {
    await node.kubectl(["wait", "-A", "--all", "--for=condition=Available", "--timeout=0", "deployments"]);
    expect(await fetchPage(node, "shop")).toBe("shop\n");
    // A new pod on each Node reaches the add-on by its DNS name.
    for (const name of nodes) await node.kubectl(["apply", "-f", "-"], webServer(`on-${name}`, name));
    for (const name of nodes) expect(await fetchPage(node, "shop", `on-${name}`)).toBe("shop\n");
  }
  const present = new Set(await listObjects(node, lab.k0s));
  expect(objects.filter((object) => !present.has(object))).toEqual([]);
  expect([...present].filter((object) => object.includes("made-later"))).toEqual([]);
}

const failedChecks = async (name: string): Promise<readonly unknown[] | undefined> =>
  (await lab.operator.status(name))?.health.checks.filter(({ ok }) => !ok);

describe("a single node", () => {
  useLab("solo");
  const solo: Member = { name: "solo", number: 11, role: "single" };
  let objects: readonly string[];
  let current: ContainerNode;

  beforeAll(async () => {
    current = await boot(solo.name, solo.number);
    await lab.enroll(current, documentOf({ ...solo, fields: addonFields() }, [solo]));
    await lab.operator.waitInService(solo.name, IN_SERVICE_MS);
    objects = await backUp(current);
  });

  test.each(rounds)("is restored onto a new machine with every object of its backup, round %d", async (round) => {
    const spare = await boot(`spare-${round}`, FIRST_SPARE + round);
    await lab.enroll(spare);
    if (round === 1) {
      const refused = await restore(spare.name, "--yes");
      expect([refused.exitCode, refused.stderr]).toEqual([
        1,
        expect.stringContaining(`solo (${current.address}) answers`),
      ]);
    }
    await lab.destroy(current);
    current = spare;
    await restoreToEnd(spare.name);
    await expectRestored(spare, objects, ["solo"]);
    expect(await failedChecks(spare.name)).toEqual([]);
  });

  testNeeding([REAL_PODS], "keeps its pods running through a restore in service", async () => {
    const containers = ["get", "pods", "-l", "app=shop", "-o", "jsonpath={..containerID} {..restartCount}"];
    rmSync(join(lab.operator.directory, "backup.age"));
    await lab.operator.must(["backup", current.name, "--file", "backup.age"], IN_SERVICE_MS);
    const before = await current.kubectl(containers);
    await restoreToEnd(current.name);
    expect(await fetchPage(current, "shop")).toBe("shop\n");
    expect(await current.kubectl(containers)).toBe(before);
  });
});
