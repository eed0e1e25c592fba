/** Times a single node from power on to Ready, against the same container with k0s alone. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseNodeReadiness } from "../../k0s/membership/parse.ts";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { readFileOrEmpty } from "../../sandbox/container/process.ts";
import { until } from "../../sandbox/until.ts";
import { createBareNode, readK0sStartMs, requestKubernetesApi, saveKeptEtc } from "./bare-node.ts";
import { type Benchmark, median, formatGoalResult } from "./model.ts";
import { withRealK0s } from "./real-k0s.ts";

const PAIRS = Number(process.env["CORIUM_BENCH_PAIRS"] ?? 3);
const GOAL_RATIO = 1.1;
const [NAME, NUMBER] = ["solo", 11];

/** The timings of one boot, in seconds since the container started. */
interface Boot {
  readonly k0sStarted: number;
  readonly ready: number;
}

type Boots = Readonly<Record<"first boot" | "later boot", Boot>>;

export const startupBenchmark: Benchmark = {
  name: "start",
  title: "a single node from power on to Ready, against bare k0s in the same container",
  run: () =>
    withRealK0s(async (lab) => {
      const apiPort = await lab.network.forward(`10.0.2.${NUMBER}`, 6443);
      const keptEtc = join(lab.operator.directory, "etc");
      const corium: Boots[] = [];
      const bare: Boots[] = [];
      // The first boot of a run reads the programs from disk, and renders the files that bare k0s needs.
      const first = createCoriumNode(lab);
      await timeBoot(first, apiPort);
      saveKeptEtc(first, keptEtc);
      await lab.destroy(first);
      for (let pair = 0; pair < PAIRS; pair++) {
        bare.push(await timeBoots(lab, createBareNode(lab, NAME, NUMBER, keptEtc), apiPort));
        corium.push(await timeBoots(lab, createCoriumNode(lab), apiPort));
      }
      return (["first boot", "later boot"] as const).flatMap((kind) =>
        formatBoots(
          kind,
          corium.map((boots) => boots[kind]),
          bare.map((boots) => boots[kind]),
        ),
      );
    }),
};

/** Creates a node whose document is already on disk and names the operator CA, as after an unattended installation. */
function createCoriumNode(lab: ContainerLab): ContainerNode {
  const node = lab.create(NAME, NUMBER);
  const operatorCA = readFileOrEmpty(join(lab.operator.directory, "store/operator-ca.pem"));
  const document = { role: "single", node: { name: NAME }, api: { enabled: true, operatorCA } };
  mkdirSync(join(node.directory, "state/etc/corium"), { recursive: true });
  writeFileSync(join(node.directory, "state/etc/corium/config.yaml"), JSON.stringify(document));
  return node;
}

async function timeBoots(lab: ContainerLab, node: ContainerNode, apiPort: number): Promise<Boots> {
  const first = await timeBoot(node, apiPort);
  await node.shell.must(
    "while systemctl list-jobs | grep -q corium-bootstrap; do sleep 1; done",
    FIRST_BOOT_TIMEOUT_MS,
  );
  await node.powerOff();
  const later = await timeBoot(node, apiPort);
  await lab.destroy(node);
  return { "first boot": first, "later boot": later };
}

async function timeBoot(node: ContainerNode, apiPort: number): Promise<Boot> {
  const startedMs = Date.now();
  await node.start();
  const bootId = await node.shell.must("cat /proc/sys/kernel/random/boot_id");
  const isReady = async (): Promise<boolean> => {
    const response = await requestKubernetesApi(node, apiPort, `/api/v1/nodes/${NAME}`);
    return response !== undefined && parseNodeReadiness(response.status, response.text, bootId).isReady === true;
  };
  await until(`${NAME} to be Ready`, isReady, { limitMs: FIRST_BOOT_TIMEOUT_MS });
  const readyMs = Date.now();
  const k0sStartedMs = await readK0sStartMs(node);
  return { k0sStarted: (k0sStartedMs - startedMs) / 1000, ready: (readyMs - startedMs) / 1000 };
}

function formatBoots(kind: string, corium: readonly Boot[], bare: readonly Boot[]): readonly string[] {
  const list = (boots: readonly Boot[], key: keyof Boot): string =>
    boots.map((boot) => boot[key].toFixed(1)).join(", ");
  const describe = (boots: readonly Boot[]): string =>
    `k0s starts after ${list(boots, "k0sStarted")} s; Ready after ${list(boots, "ready")} s`;
  const coriumSeconds = median(corium.map(({ ready }) => ready));
  const overContainer = coriumSeconds / median(bare.map(({ ready }) => ready));
  const overProcess = coriumSeconds / median(bare.map(({ ready, k0sStarted }) => ready - k0sStarted));
  const formatRatio = (ratio: number): string =>
    `${ratio.toFixed(2)}; ${formatGoalResult(ratio <= GOAL_RATIO, "at most 1.10")}`;
  return [
    `${kind}:`,
    `  Corium:   ${describe(corium)}`,
    `  bare k0s: ${describe(bare)}`,
    `  over bare k0s from power on: ${formatRatio(overContainer)}`,
    `  over bare k0s from the start of its process: ${formatRatio(overProcess)}`,
  ];
}
