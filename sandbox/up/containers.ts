/** `./dev up --container`: a cluster of container nodes that keeps running after this program has ended. */
import { existsSync, linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { chownToSudoUser } from "../../iso/build/sudo-user.ts";
import { CLAIM_LINE_PATTERN } from "../qemu/node.ts";
import { chooseContainerK0s } from "./choose-k0s.ts";
import { followConsole, IN_SERVICE_PATTERN } from "./follow-console.ts";
import { DEV_UP_KUBECONFIG } from "./kubernetes.ts";
import { DEV_UP_DIRECTORY } from "./machine.ts";
import {
  DEV_UP_CCTL_PATH,
  runDevCommandOrThrow,
  printDevUpProgress,
  DEV_UP_CCTL_DIRECTORY,
  devUpMonitor,
  waitForPrograms,
} from "./progress.ts";
import {
  renderTestNodeDocument,
  cctlJoinTokenArguments,
  type TestClusterNodeSpec,
  TEST_CLUSTER_VIP,
} from "../container/cluster.ts";
import { checkInotifyLimit } from "../container/host-limits.ts";
import { buildContainerNodeRootfs } from "../container/image.ts";
import type { TestK0sOptions, TestK0sChoice } from "../container/k0s.ts";
import { type BridgeNetwork, createBridgeNetwork } from "../container/network.ts";
import { type ContainerNode, createContainerNode, cutContainerPower } from "../container/node.ts";
import { killIfPresent, runProgramOrThrow, readFileOrEmpty } from "../container/process.ts";

export const MAX_CONTAINER_NODES = 9;
const directory = join(DEV_UP_DIRECTORY, "containers");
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

/** Stops the nodes and deletes their data. Returns whether any was running. */
export async function destroyDevContainers(): Promise<boolean> {
  const [running, wasRunning] = [readContainerRecord(), areDevContainersRunning()];
  if (running !== undefined) {
    const cut = running.nodes.map((node) =>
      cutContainerPower(node.directory, () => (isAlive(node) ? node.pid : undefined)),
    );
    await Promise.all(cut);
    for (const { pid } of running.network.filter(isAlive)) killIfPresent(pid);
    for (const path of [running.sockets, DEV_UP_CCTL_DIRECTORY, DEV_UP_KUBECONFIG])
      rmSync(path, { recursive: true, force: true });
  }
  await runProgramOrThrow(["rm", "-rf", directory], 600_000);
  return wasRunning;
}

/**
 * Assigns the roles. One node is a single-node cluster. Two nodes get one controller, because two controllers tolerate
 * no failure either. Larger clusters get three.
 */
function planMembers(count: number): readonly TestClusterNodeSpec[] {
  const controllers = count < 3 ? 1 : 3;
  const controllerRole = count === 1 ? "single" : "controller+worker";
  return Array.from({ length: count }, (_, index) => ({
    name: `node${index + 1}`,
    number: 11 + index,
    role: index < controllers ? controllerRole : "worker",
  }));
}

/** A failure deletes the node's directory, so its console log gets a second name outside of it. */
function keepConsoleLog(node: ContainerNode): string {
  const path = join(DEV_UP_DIRECTORY, `console-${node.name}.log`);
  rmSync(path, { force: true });
  linkSync(join(node.directory, "console.log"), path);
  return path;
}

async function enroll(network: BridgeNetwork, node: ContainerNode, document: string): Promise<void> {
  const file = join(node.directory, "node.yaml");
  writeFileSync(file, document, { mode: 0o600 });
  chownToSudoUser([file], { isRecursive: false });
  const waitFor = followConsole(devUpMonitor, {
    name: node.name,
    log: keepConsoleLog(node),
    readConsole: () => node.console.text(),
    hasStopped: () => node.launcherPid() === undefined,
  });
  const claimLine = await waitFor(`the claim code of ${node.name}`, (text) => CLAIM_LINE_PATTERN.exec(text));
  const [, code = "", fingerprint = ""] = claimLine;
  const address = `127.0.0.1:${await network.forward(node.address, 7443)}`;
  const claim = ["--code", code, "--fingerprint", fingerprint, "--name", node.name, "--yes"];
  await runDevCommandOrThrow([DEV_UP_CCTL_PATH, "enroll", address, ...claim, "--config", file]);
  await waitFor(`the first boot of ${node.name}`, (text) => IN_SERVICE_PATTERN.exec(text));
  printDevUpProgress(`${node.name}: in service`);
}

async function provision(
  network: BridgeNetwork,
  members: readonly TestClusterNodeSpec[],
  nodes: readonly ContainerNode[],
): Promise<void> {
  const [founder, ...joiners] = members.map((member, index) => ({ member, node: nodes[index] as ContainerNode }));
  if (founder === undefined) return;
  await enroll(network, founder.node, renderTestNodeDocument(founder.member, members));
  await Promise.all(
    joiners.map(async ({ member, node }) => {
      const token = await runDevCommandOrThrow([
        DEV_UP_CCTL_PATH,
        ...cctlJoinTokenArguments(founder.member.name, member),
      ]);
      await enroll(network, node, renderTestNodeDocument(member, members, token));
    }),
  );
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
  const program = k0s.program?.startsWith(process.cwd()) === true ? short(k0s.program) : k0s.program;
  const kubectl =
    program === undefined ? "" : `  ${program} kubectl --kubeconfig ${short(DEV_UP_KUBECONFIG)} get pods -A\n`;
  return `
$ kubectl get nodes
${table}
The nodes run ${k0s.name}.

Next:
  export CORIUM_DIR=${DEV_UP_CCTL_DIRECTORY}
  ${short(DEV_UP_CCTL_PATH)} nodes
  ${short(DEV_UP_CCTL_PATH)} status node1
${kubectl}  sudo ./dev up --stop

Each node's document and console log are in ${short(directory)}/NAME.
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
  const members = planMembers(count);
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
  await provision(network, members, nodes);
  const [founder] = nodes as [ContainerNode];
  const table = await waitUntilReady(founder, count);
  const server = `127.0.0.1:${await network.forward(count < 3 ? founder.address : TEST_CLUSTER_VIP, 6443)}`;
  await runDevCommandOrThrow([
    DEV_UP_CCTL_PATH,
    "kubeconfig",
    founder.name,
    "--server",
    server,
    "--to",
    DEV_UP_KUBECONFIG,
    "--force",
  ]);
  printDevUpProgress("ready");
  process.stdout.write(formatSummary(k0s, table));
}
