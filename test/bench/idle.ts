/** Measures Corium's CPU time, memory and disk writes on idle nodes in service, for each layout in CORIUM_BENCH_IDLE. */
import {
  bootContainerCluster,
  FIRST_BOOT_TIMEOUT_MS,
  type TestClusterNodeSpec,
} from "../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { moveStateToImage, moveVarToImage } from "../../sandbox/container/var-image.ts";
import { WORKLOAD_IMAGE } from "../container/harness/workload.ts";
import { startChartRepository } from "../qemu/harness/chart-repository.ts";
import { until } from "../../sandbox/until.ts";
import { type Benchmark, median, formatGoalResult } from "./model.ts";
import { withRealK0s } from "./real-k0s.ts";
import { type ProcessUsage, readEndedUnitsCpuMs, readCoriumProcessUsage } from "./usage.ts";
import { measureYearlyWrites, readWriteCounters } from "./writes.ts";

const LAYOUTS = (process.env["CORIUM_BENCH_IDLE"] ?? "single,ha").split(",");
const GOALS = { cpuPercent: 0.5, privateMiB: 48 };
const SETTLE_MS = 60_000;
/** The default is a multiple of the period of every watch that runs more often than every 15 minutes. */
const WINDOW_MS = Number(process.env["CORIUM_BENCH_MINUTES"] ?? 10) * 60_000;
const SAMPLE_MS = 2_000;
const FILESYSTEM_MIB = { var: 12_288, state: 512 };

/** A container has one console and a machine has two. `script` holds a pty open, which takes the place of the screen. */
const ADD_SCREEN = `set -e
systemd-run --quiet --unit=screen --property=StandardOutput=null script --quiet --command 'trap "" HUP; ln -s $(tty) /dev/tty1; exec sleep infinity' /dev/null
until [ -e /dev/tty1 ]; do sleep 0.1; done
systemctl start corium-console@tty1`;

/** An application that keeps its data in a claim of the default StorageClass. */
const APPLICATION_CHART = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: shop }
spec:
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
  containers:
    - name: shop
      image: ${WORKLOAD_IMAGE}
      command: [sh, -c, "head -c 10000000 /dev/urandom >/data/orders && exec sleep 86400"]
      volumeMounts: [{ name: data, mountPath: /data }]
`;

export const idleBenchmark: Benchmark = {
  name: "idle",
  title: "CPU time, private memory and disk writes, on a single node with volumes and backups and in an HA cluster",
  async run() {
    const invalid = LAYOUTS.find((name) => name !== "single" && name !== "ha");
    if (invalid !== undefined) throw new Error(`CORIUM_BENCH_IDLE: invalid layout "${invalid}"; expected single or ha`);
    const lines: string[] = [];
    // The layouts run one after the other, because the same work takes more CPU time on a busy host.
    for (const layout of LAYOUTS)
      lines.push(...(await withRealK0s((lab) => measureLayout(withDisksAndScreens(lab), layout))));
    return lines;
  },
};

const withDisksAndScreens = (lab: ContainerLab): ContainerLab => ({
  ...lab,
  boot: async (name, number) => {
    const node = lab.create(name, number);
    await moveVarToImage(node, FILESYSTEM_MIB.var);
    await moveStateToImage(node, FILESYSTEM_MIB.state);
    await node.start();
    await node.shell.must(ADD_SCREEN);
    return node;
  },
});

async function measureLayout(lab: ContainerLab, layout: string): Promise<readonly string[]> {
  const isSingle = layout === "single";
  const charts = await startChartRepository(isSingle ? APPLICATION_CHART : undefined);
  try {
    const nodes = await bootContainerCluster(
      lab,
      isSingle ? [await singleMember(lab, charts.url)] : haMembers(charts.url),
    );
    for (const node of nodes) await waitUntilHealthy(lab, node);
    if (isSingle) await backUpOnce(lab);
    await Bun.sleep(SETTLE_MS);
    const measureNode = async (node: ContainerNode): Promise<readonly string[]> => {
      const before = await readWriteCounters(node);
      const usage = await measureCpuAndMemory(node);
      return [...usage, ...(await measureYearlyWrites(node, before, isSingle ? () => backUpOnce(lab) : undefined))];
    };
    return (await Promise.all(nodes.map(measureNode))).flat();
  } finally {
    charts.stop();
  }
}

function renderAddons(repository: string, names: readonly string[]): string {
  const addon = { chart: "site/hello", version: "1.2.3", repository: { name: "site", url: repository } };
  return `addons: ${JSON.stringify(names.map((name) => ({ name, namespace: name, ...addon })))}\n`;
}

async function singleMember({ operator }: ContainerLab, repository: string): Promise<TestClusterNodeSpec> {
  const recipients = [(await operator.must(["backup", "key"])).trim()];
  // The next scheduled backup is twelve hours away, so that it does not fall into the window.
  const schedule = `*-*-* ${(new Date().getUTCHours() + 12) % 24}:00:00`;
  const backup = {
    enabled: true,
    recipients,
    schedule,
    path: "/var/corium/backups",
    volumes: { path: "/var/backups/volumes" },
  };
  const fields = `${renderAddons(repository, ["shop"])}volumes: {}\nbackup: ${JSON.stringify(backup)}\n`;
  return { name: "single", number: 21, role: "single", fields };
}

/** A node that has made a backup may hold more memory than a new one, and has more to report. */
async function backUpOnce({ operator }: ContainerLab): Promise<void> {
  await operator.must(["backup", "run", "single"]);
  const status = await operator.status("single");
  if (status?.health.verdict !== "healthy" || status.volumeBackup?.volumes.length !== 1)
    throw new Error(`expected a healthy node with one volume after the backup, got ${JSON.stringify(status)}`);
}

function haMembers(repository: string): readonly TestClusterNodeSpec[] {
  const fields = renderAddons(repository, ["one", "two", "three"]);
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
    const areReleased = name === "worker" || status?.addons?.every(({ state }) => state === "released");
    return status?.health.verdict === "healthy" && status.kubernetes?.nodeReady === true && areReleased === true;
  };
  await until(`${name} to be healthy`, isHealthy, { limitMs: FIRST_BOOT_TIMEOUT_MS, everyMs: 2000 });
}

const sum = (processes: readonly ProcessUsage[], key: Exclude<keyof ProcessUsage, "unit">, unit = ""): number =>
  processes.filter((each) => each.unit.startsWith(unit)).reduce((total, each) => total + each[key], 0);

async function measureCpuAndMemory(node: ContainerNode): Promise<readonly string[]> {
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
  const cpu = (key: "ownCpuMs" | "childCpuMs", unit?: string): number =>
    percent(sum(last, key, unit) - sum(first, key, unit));
  const endedMs = readEndedUnitsCpuMs(node) - endedBeforeMs;
  const memory = (unit?: string): readonly number[] => samples.map((sample) => sum(sample, "privateMiB", unit));
  const mib = (values: readonly number[]): string => median(values).toFixed(1);
  const ownUnits = await node.shell.must(
    `journalctl --quiet --since=@${since} _PID=1 --grep='corium-\\S+\\.service' || true`,
  );
  const ended = ownUnits.trim() === "" ? 0 : percent(endedMs);
  const [cpuTotal, memoryTotal] = [cpu("ownCpuMs") + cpu("childCpuMs") + ended, memory()];
  return [
    `${node.name}:`,
    `  CPU ${cpuTotal.toFixed(2)} % of a core (daemon ${cpu("ownCpuMs", "corium-apid").toFixed(2)}, consoles ${cpu("ownCpuMs", "corium-console").toFixed(2)}, ` +
      `child processes ${cpu("childCpuMs").toFixed(2)}, ended units ${ended.toFixed(2)}); ${formatGoalResult(cpuTotal < GOALS.cpuPercent, `under ${GOALS.cpuPercent}`)}`,
    `  private memory ${mib(memoryTotal)} MiB (daemon ${mib(memory("corium-apid"))}, consoles ${mib(memory("corium-console"))}), ` +
      `highest sample ${Math.max(...memoryTotal).toFixed(0)}; ${formatGoalResult(median(memoryTotal) < GOALS.privateMiB, `under ${GOALS.privateMiB}`)}`,
  ];
}
