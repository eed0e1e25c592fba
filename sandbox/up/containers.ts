/** `./dev up --container`: a cluster of container nodes that keeps running after this program has ended. */
import { existsSync, linkSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { CLAIM_LINE_PATTERN } from "../qemu/node.ts";
import { chooseContainerK0s } from "./choose-k0s.ts";
import {
  DEV_CLUSTER_NAME,
  type DevClusterMachine,
  type DevClusterMember,
  getDevClusterEndpoint,
  planDevClusterMembers,
  renderDevClusterFile,
} from "./cluster-file.ts";
import { followConsole } from "./follow-console.ts";
import { DEV_UP_DIRECTORY } from "./machine.ts";
import {
  DEV_UP_CCTL_PATH,
  runDevCommandOrThrow,
  runCctlVisibly,
  printDevUpProgress,
  DEV_UP_CCTL_DIRECTORY,
  devUpMonitor,
  waitForPrograms,
} from "./progress.ts";
import { checkInotifyLimit } from "../container/host-limits.ts";
import { buildContainerNodeRootfs } from "../container/image.ts";
import type { TestK0sOptions, TestK0sChoice } from "../container/k0s.ts";
import { type BridgeNetwork, createBridgeNetwork } from "../container/network.ts";
import { type ContainerNode, createContainerNode, cutContainerPower } from "../container/node.ts";
import { killIfPresent, runProgramOrThrow, readFileOrEmpty } from "../container/process.ts";

export const MAX_CONTAINER_NODES = 9;
const directory = join(DEV_UP_DIRECTORY, "containers");
/** The user's working directory, with the cluster file and the kubeconfig. */
export const DEV_UP_SITE_DIRECTORY = join(DEV_UP_DIRECTORY, "site");
const CLUSTER_FILE_NAME = "cluster.yaml";
const kubeconfigFile = join(DEV_UP_SITE_DIRECTORY, `${DEV_CLUSTER_NAME}.kubeconfig`);
const recordFile = join(directory, "running.json");

/** A PID can be reused, so a process is also identified by its start time. */
interface RecordedProcess {
  readonly pid: number;
  readonly startTime: string;
}

interface ContainerRecord {
  readonly network: readonly RecordedProcess[];
  readonly sockets: string;
  readonly nodes: readonly (RecordedProcess & { readonly directory: string })[];
}

function recordProcess(pid: number): RecordedProcess {
  const [state, ...fields] = readFileOrEmpty(`/proc/${pid}/stat`).split(") ").at(-1)?.split(" ") ?? [];
  return { pid, startTime: state === "Z" ? "" : (fields[18] ?? "") };
}

const isAlive = ({ pid, startTime }: RecordedProcess): boolean =>
  startTime !== "" && recordProcess(pid).startTime === startTime;

const readContainerRecord = (): ContainerRecord | undefined =>
  existsSync(recordFile) ? (JSON.parse(readFileSync(recordFile, "utf8")) as ContainerRecord) : undefined;

function writeContainerRecord(network: BridgeNetwork, nodes: readonly ContainerNode[]): void {
  const running: ContainerRecord = {
    network: network.pids.map(recordProcess),
    sockets: network.sockets,
    nodes: nodes.map((node) => ({ ...recordProcess(node.launcherPid() ?? 0), directory: node.directory })),
  };
  writeFileSync(recordFile, JSON.stringify(running));
}

export const areDevContainersRunning = (): boolean => readContainerRecord()?.nodes.some(isAlive) === true;

/** Also true after a power loss, which leaves the nodes' data and the user's files. */
export const hasDevContainers = (): boolean => existsSync(recordFile);

/** Stops the nodes and deletes their data. Returns whether there were any. */
export async function destroyDevContainers(): Promise<boolean> {
  const running = readContainerRecord();
  if (running !== undefined) {
    const cut = running.nodes.map((node) =>
      cutContainerPower(node.directory, () => (isAlive(node) ? node.pid : undefined)),
    );
    await Promise.all(cut);
    for (const { pid } of running.network.filter(isAlive)) killIfPresent(pid);
    for (const path of [running.sockets, DEV_UP_CCTL_DIRECTORY, DEV_UP_SITE_DIRECTORY])
      rmSync(path, { recursive: true, force: true });
  }
  await runProgramOrThrow(["rm", "-rf", directory], 600_000);
  return running !== undefined;
}

/** A failure deletes the node's directory, so its console log gets a second name outside of it. */
function keepConsoleLog(node: ContainerNode): string {
  const path = join(DEV_UP_DIRECTORY, `console-${node.name}.log`);
  rmSync(path, { force: true });
  linkSync(join(node.directory, "console.log"), path);
  return path;
}

/** Claims the node with the code on its console, and leaves it waiting for a document. */
async function claim(
  network: BridgeNetwork,
  member: DevClusterMember,
  node: ContainerNode,
): Promise<DevClusterMachine> {
  const waitFor = followConsole(devUpMonitor, {
    name: node.name,
    log: keepConsoleLog(node),
    readConsole: () => node.console.text(),
    hasStopped: () => node.launcherPid() === undefined,
  });
  const claimLine = await waitFor(`the claim code of ${node.name}`, (text) => CLAIM_LINE_PATTERN.exec(text));
  const [, code = "", fingerprint = ""] = claimLine;
  const address = `127.0.0.1:${await network.forward(node.address, 7443)}`;
  const proof = ["--code", code, "--fingerprint", fingerprint];
  await runDevCommandOrThrow([DEV_UP_CCTL_PATH, "enroll", address, ...proof, "--name", node.name, "--yes"]);
  return { ...member, address };
}

/** Writes the cluster file, and the file `env` that points a shell's cctl and kubectl at this cluster. */
function writeSiteDirectory(machines: readonly DevClusterMachine[], k0s: TestK0sChoice): void {
  const bin = join(DEV_UP_SITE_DIRECTORY, "bin");
  rmSync(DEV_UP_SITE_DIRECTORY, { recursive: true, force: true });
  mkdirSync(bin, { recursive: true });
  symlinkSync(DEV_UP_CCTL_PATH, join(bin, "cctl"));
  // Under this name, k0s acts as kubectl.
  if (k0s.program !== undefined) symlinkSync(k0s.program, join(bin, "kubectl"));
  const variables = [
    `CORIUM_DIR=${shellQuote(DEV_UP_CCTL_DIRECTORY)}`,
    `KUBECONFIG=${shellQuote(kubeconfigFile)}`,
    `PATH=${shellQuote(bin)}:"$PATH"`,
  ];
  writeFileSync(join(DEV_UP_SITE_DIRECTORY, "env"), variables.map((line) => `export ${line}\n`).join(""));
  writeFileSync(join(DEV_UP_SITE_DIRECTORY, CLUSTER_FILE_NAME), renderDevClusterFile(machines));
}

/** The kubeconfig of `cluster apply` would name an address that only the nodes reach. Later runs keep this one. */
async function writeKubeconfig(network: BridgeNetwork, founder: ContainerNode, count: number): Promise<void> {
  const server = `127.0.0.1:${await network.forward(getDevClusterEndpoint(count), 6443)}`;
  const flags = ["--server", server, "--output-file", kubeconfigFile];
  await runDevCommandOrThrow([DEV_UP_CCTL_PATH, "kubeconfig", founder.name, ...flags]);
}

/** Returns the output of `kubectl get nodes` once it lists every node as Ready. */
async function waitUntilReady(founder: ContainerNode, count: number): Promise<string> {
  const what = "Kubernetes to report every node as Ready";
  printDevUpProgress(`waiting for ${what}`);
  let mostReady = 0;
  return devUpMonitor.waitFor({
    what,
    logHint: `the console logs are in ${DEV_UP_DIRECTORY}`,
    async poll() {
      const table = await founder.kubectl(["get", "nodes"]).catch(() => "");
      const ready = table.match(/^\S+ +Ready /gm)?.length ?? 0;
      mostReady = Math.max(mostReady, ready);
      return ready === count ? table : undefined;
    },
    readProgress: () => mostReady,
    readActivity: () => `${mostReady} of ${count} are Ready`,
  });
}

function formatSummary(k0s: TestK0sChoice, table: string): string {
  const short = (path: string): string => relative(process.cwd(), path);
  const kubectl = k0s.isReal ? "  kubectl get pods -A\n" : "";
  return `
$ kubectl get nodes
${table}
The nodes run ${k0s.name}.

Next:
  cd ${shellQuote(short(DEV_UP_SITE_DIRECTORY))}
  . ./env
  cctl status -f ${CLUSTER_FILE_NAME}
${kubectl}
docs/getting-started.md continues from here. \`sudo ./dev up --stop\` deletes the cluster and that directory.
Each node's console log is in ${short(directory)}/NAME.
`;
}

export async function startDevContainers(count: number, k0sOptions: TestK0sOptions): Promise<void> {
  const k0s = await waitForPrograms("the download of k0s", chooseContainerK0s(k0sOptions, printDevUpProgress));
  checkInotifyLimit(count, k0s);
  printDevUpProgress(`building the image with ${k0s.name}`);
  await waitForPrograms("the compiler", runDevCommandOrThrow([process.execPath, "iso/compile.ts"]));
  const built = await waitForPrograms("the image build", buildContainerNodeRootfs(k0s, "shown"));
  mkdirSync(directory, { recursive: true });
  const root = join(directory, "root");
  await waitForPrograms("the copy of the image", runDevCommandOrThrow(["cp", "-al", built, root]));
  printDevUpProgress(`the image is built; starting ${count === 1 ? "one node" : `${count} nodes`}`);
  const hasInternet = k0s.isReal && k0s.images === undefined;
  const network = await createBridgeNetwork({ log: join(directory, "network.log"), hasInternet, isDetached: true });
  const members = planDevClusterMembers(count);
  const nodes = members.map(({ name, number }) =>
    createContainerNode({
      name,
      number,
      directory: join(directory, name),
      root,
      images: k0s.images,
      network,
      isDetached: true,
    }),
  );
  // `start` spawns its process before it waits, so the record is complete even if this program is interrupted.
  const started = nodes.map((node) => node.start());
  writeContainerRecord(network, nodes);
  await Promise.all(started);
  await runDevCommandOrThrow([DEV_UP_CCTL_PATH, "pki", "init", "--name", "dev"]);
  const machines = await Promise.all(
    members.map((member, index) => claim(network, member, nodes[index] as ContainerNode)),
  );
  writeSiteDirectory(machines, k0s);
  const apply = ["cluster", "apply", "-f", CLUSTER_FILE_NAME, "--no-kubeconfig", "--yes"];
  await runCctlVisibly(apply, DEV_UP_SITE_DIRECTORY);
  const [founder] = nodes as [ContainerNode];
  const table = await waitUntilReady(founder, count);
  await writeKubeconfig(network, founder, count);
  printDevUpProgress("ready");
  process.stdout.write(formatSummary(k0s, table));
}
