/** Measures Corium's CPU time and memory on idle nodes that are in service. */
import {
  bootContainerCluster,
  FIRST_BOOT_TIMEOUT_MS,
  type TestClusterNodeSpec,
} from "../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { startChartRepository } from "../qemu/harness/chart-repository.ts";
import { until } from "../../sandbox/until.ts";
import { type Benchmark, median, formatGoalResult } from "./model.ts";
import { withRealK0s } from "./real-k0s.ts";
import { type ProcessUsage, readEndedUnitsCpuMs, readCoriumProcessUsage } from "./usage.ts";

const GOALS = { cpuPercent: 0.5, privateMiB: 64 };
const SETTLE_MS = 30_000;
/** The measurement window is a multiple of the period of every watch that runs more often than every five minutes. */
const WINDOW_MS = 120_000;
const SAMPLE_MS = 2_000;

/** A container has one console and a machine has two. `script` holds a pty open, which takes the place of the screen. */
const ADD_SCREEN = `set -e
systemd-run --quiet --unit=screen --property=StandardOutput=null script --quiet --command 'trap "" HUP; ln -s $(tty) /dev/tty1; exec sleep infinity' /dev/null
until [ -e /dev/tty1 ]; do sleep 0.1; done
systemctl start corium-console@tty1`;

export const idleBenchmark: Benchmark = {
  name: "idle",
  title: "CPU time and private memory of Corium's units, on a single node and in an HA cluster with add-ons",
  run: () =>
    withRealK0s(async (plainLab) => {
      const lab: ContainerLab = {
        ...plainLab,
        boot: async (name, number) => {
          const node = await plainLab.boot(name, number);
          await node.shell.must(ADD_SCREEN);
          return node;
        },
      };
      const charts = await startChartRepository();
      try {
        const clusters = [[{ name: "single", number: 21, role: "single" }], haMembers(charts.url)] as const;
        const nodes = (await Promise.all(clusters.map((members) => bootContainerCluster(lab, members)))).flat();
        for (const node of nodes) await waitUntilHealthy(lab, node);
        await Bun.sleep(SETTLE_MS);
        return (await Promise.all(nodes.map(measure))).flat();
      } finally {
        charts.stop();
      }
    }),
};

function haMembers(repository: string): readonly TestClusterNodeSpec[] {
  const addon = { chart: "site/hello", version: "1.2.3", repository: { name: "site", url: repository } };
  const addons = ["one", "two", "three"].map((name) => ({ name, namespace: name, ...addon }));
  const fields = `addons: ${JSON.stringify(addons)}\n`;
  return [
    ...[1, 2, 3].map((n): TestClusterNodeSpec => ({
      name: `controller${n}`,
      number: 10 + n,
      role: "controller+worker",
      fields,
    })),
    { name: "worker", number: 14, role: "worker" },
  ];
}

async function waitUntilHealthy(lab: ContainerLab, { name }: ContainerNode): Promise<void> {
  const isHealthy = async (): Promise<boolean> => {
    const status = await lab.operator.status(name);
    const areReleased = name.startsWith("controller")
      ? status?.addons?.every(({ state }) => state === "released")
      : true;
    return status?.health.verdict === "healthy" && status.kubernetes?.nodeReady === true && areReleased === true;
  };
  await until(`${name} to be healthy`, isHealthy, { limitMs: FIRST_BOOT_TIMEOUT_MS, everyMs: 2000 });
}

const sum = (processes: readonly ProcessUsage[], key: "cpuMs" | "privateMiB", unit = ""): number =>
  processes.filter((each) => each.unit.startsWith(unit)).reduce((total, each) => total + each[key], 0);

async function measure(node: ContainerNode): Promise<readonly string[]> {
  const [startedMs, endedBeforeMs, first] = [
    performance.now(),
    readEndedUnitsCpuMs(node),
    readCoriumProcessUsage(node),
  ];
  const since = Math.floor(Date.now() / 1000);
  const samples = [first];
  while (performance.now() - startedMs < WINDOW_MS) {
    await Bun.sleep(SAMPLE_MS);
    samples.push(readCoriumProcessUsage(node));
  }
  const last = samples.at(-1) ?? [];
  const units = new Set(last.map(({ unit }) => unit));
  if (units.size < 3)
    throw new Error(`expected the daemon and two consoles on ${node.name}, got ${[...units].join(", ")}`);

  const percent = (ms: number): number => (100 * ms) / (performance.now() - startedMs);
  const cpu = (unit?: string): number => percent(sum(last, "cpuMs", unit) - sum(first, "cpuMs", unit));
  const endedMs = readEndedUnitsCpuMs(node) - endedBeforeMs;
  const memory = (unit?: string): readonly number[] => samples.map((sample) => sum(sample, "privateMiB", unit));
  const mib = (values: readonly number[]): string => median(values).toFixed(0);
  const ownUnits = await node.shell.must(
    `journalctl --quiet --since=@${since} _PID=1 --grep='corium-\\S+\\.service' || true`,
  );
  const ended = ownUnits.trim() === "" ? 0 : percent(endedMs);
  const [cpuTotal, memoryTotal] = [cpu() + ended, memory()];
  return [
    `${node.name}:`,
    `  CPU ${cpuTotal.toFixed(2)} % of a core (daemon ${cpu("corium-apid").toFixed(2)}, consoles ${cpu("corium-console").toFixed(2)}, ` +
      `ended units ${ended.toFixed(2)}); ${formatGoalResult(cpuTotal < GOALS.cpuPercent, `under ${GOALS.cpuPercent}`)}`,
    `  private memory ${mib(memoryTotal)} MiB (daemon ${mib(memory("corium-apid"))}, consoles ${mib(memory("corium-console"))}), ` +
      `highest sample ${Math.max(...memoryTotal).toFixed(0)}; ${formatGoalResult(median(memoryTotal) < GOALS.privateMiB, `under ${GOALS.privateMiB}`)}`,
  ];
}
