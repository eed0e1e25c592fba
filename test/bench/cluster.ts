/** Times `cctl cluster apply` for five machines, against a script that starts k0s alone in the same containers. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { parseNodeReadiness } from "../../k0s/membership/parse.ts";
import { K0S_JOIN_TOKEN_PATH, type K0sUnitName, k0sUnitWantsLinkPath } from "../../k0s/paths.ts";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { type ContainerLab, createContainerTestLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { until } from "../../sandbox/until.ts";
import {
  CLUSTER_APPLY,
  createSite,
  SITE_CONTROLLERS,
  SITE_MACHINES,
  type SiteMachine,
} from "../container/cluster-file/site.ts";
import { createBareNode, readK0sStartMs, requestKubernetesApi, saveKeptEtc } from "./bare-node.ts";
import { type Benchmark, formatGoalResult, median } from "./model.ts";
import { withRealK0s } from "./real-k0s.ts";

const PAIRS = Number(process.env["CORIUM_BENCH_PAIRS"] ?? 3);
const GOAL_RATIO = 1.25;
const POLLING = { limitMs: FIRST_BOOT_TIMEOUT_MS, everyMs: 250 };

/** The timings of one bring-up, in seconds since the command or the script started. */
interface BringUp {
  /** When k0s started on each machine, in the order of the file. */
  readonly k0sStarted: readonly number[];
  readonly returned: number;
  readonly ready: number;
}

export const clusterBenchmark: Benchmark = {
  name: "cluster",
  title: "three controllers and two workers with cctl cluster apply, against a script that starts bare k0s",
  run: () =>
    withRealK0s(async (lab) => {
      const keptEtcOf = (name: string): string => join(lab.operator.directory, `etc-${name}`);
      const corium: BringUp[] = [];
      const bare: BringUp[] = [];
      // Corium goes first because it renders the files for bare k0s. It therefore also pays for a cold page cache.
      for (let pair = 0; pair < PAIRS; pair++) {
        corium.push(await timeClusterApply(pair === 0 ? keptEtcOf : undefined));
        bare.push(await timeBareScript(lab, keptEtcOf));
      }
      const ratio = median(corium.map(({ ready }) => ready)) / median(bare.map(({ ready }) => ready));
      return [
        ...corium.map((run) => `cluster apply: ${formatBringUp(run)}`),
        ...bare.map((run) => `bare script:   ${formatBringUp(run)}`),
        `ratio of the medians: ${ratio.toFixed(2)}; ${formatGoalResult(ratio <= GOAL_RATIO, "at most 1.25")}`,
      ];
    }),
};

function formatBringUp({ k0sStarted, returned, ready }: BringUp): string {
  const starts = k0sStarted.map((seconds) => seconds.toFixed(1)).join(", ");
  return `k0s starts after ${starts} s; returns after ${returned.toFixed(1)} s; all Ready after ${ready.toFixed(1)} s`;
}

/** Each run creates new containers and a new cctl directory, so that cctl knows no node at the start. */
async function timeClusterApply(keptEtcOf?: (name: string) => string): Promise<BringUp> {
  const site = createSite(await createContainerTestLab());
  const { lab } = site;
  try {
    await site.bootAndClaim(SITE_MACHINES);
    site.writeFile(SITE_MACHINES);
    const nodes = SITE_MACHINES.map(({ name }) => site.node(name));
    const timings = await timeBringUp(lab, nodes, () =>
      lab.operator.must([...CLUSTER_APPLY, "--yes"], FIRST_BOOT_TIMEOUT_MS),
    );
    if (keptEtcOf !== undefined) for (const node of nodes) saveKeptEtc(node, keptEtcOf(node.name));
    return timings;
  } finally {
    await lab.close();
  }
}

const unitOf = ({ role }: SiteMachine): K0sUnitName => (role === "worker" ? "k0sworker" : "k0scontroller");

async function timeBareScript(lab: ContainerLab, keptEtcOf: (name: string) => string): Promise<BringUp> {
  const nodes = await Promise.all(
    SITE_MACHINES.map(async (machine) => {
      const node = createBareNode(lab, machine.name, machine.number, keptEtcOf(machine.name));
      rmSync(join(node.directory, "state", k0sUnitWantsLinkPath(unitOf(machine))));
      await node.start();
      return node;
    }),
  );
  const [controllers, workers] = [nodes.slice(0, SITE_CONTROLLERS.length), nodes.slice(SITE_CONTROLLERS.length)];
  const [founder] = controllers as [ContainerNode];
  const createToken = (role: string): Promise<string> => founder.shell.must(`k0s token create --role ${role}`);
  const start = (node: ContainerNode, unit: K0sUnitName, token?: string): Promise<string> =>
    node.shell.must(`${token === undefined ? "" : `echo ${token} >${K0S_JOIN_TOKEN_PATH}; `}systemctl start ${unit}`);
  const timings = await timeBringUp(lab, nodes, async (waitForApi) => {
    for (const controller of controllers) {
      await start(controller, "k0scontroller", controller === founder ? undefined : await createToken("controller"));
      await waitForApi(controller);
    }
    const token = await createToken("worker");
    await Promise.all(workers.map((worker) => start(worker, "k0sworker", token)));
  });
  await Promise.all(nodes.map((node) => lab.destroy(node)));
  return timings;
}

/** The clock runs from booted, idle machines until `bringUp` has returned and Kubernetes reports every node as Ready. */
async function timeBringUp(
  lab: ContainerLab,
  nodes: readonly ContainerNode[],
  bringUp: (waitForApi: (controller: ContainerNode) => Promise<void>) => Promise<unknown>,
): Promise<BringUp> {
  const ports = new Map<ContainerNode, number>();
  const bootIds = new Map<ContainerNode, string>();
  for (const node of nodes) {
    await node.shell.must("systemctl start network-online.target");
    ports.set(node, await lab.network.forward(node.address, 6443));
    bootIds.set(node, await node.shell.must("cat /proc/sys/kernel/random/boot_id"));
  }
  const request = (controller: ContainerNode, path: string) =>
    requestKubernetesApi(controller, ports.get(controller) ?? 0, path);
  const [founder] = nodes as [ContainerNode];
  const isNodeReady = async (node: ContainerNode): Promise<boolean> => {
    const response = await request(founder, `/api/v1/nodes/${node.name}`);
    if (response === undefined) return false;
    return parseNodeReadiness(response.status, response.text, bootIds.get(node) ?? "").isReady === true;
  };

  const startedMs = Date.now();
  const toSeconds = (atMs: number): number => (atMs - startedMs) / 1000;
  await bringUp(async (controller) => {
    const isReady = async (): Promise<boolean> => (await request(controller, "/readyz"))?.status === 200;
    await until(`the API server of ${controller.name}`, isReady, POLLING);
  });
  const returned = toSeconds(Date.now());
  for (const node of nodes) await until(`${node.name} to be Ready`, () => isNodeReady(node), POLLING);
  const ready = toSeconds(Date.now());
  return { k0sStarted: (await Promise.all(nodes.map(readK0sStartMs))).map(toSeconds), returned, ready };
}
