/** Story nodes for `cctl cluster apply`. The installation and the first boot are simulated, and everything else is real. */
import type { FirstBootPlan } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createAddonWatcher } from "../../supervisor/applications/addon-watch.ts";
import { type FakeApplicationsApi, fakeApplicationsApi } from "../support/fake-applications-api.ts";
import { fakeGrantStore } from "../support/fake-grant-store.ts";
import { fakeHost } from "../support/fake-host.ts";
import { fakeKube } from "../support/fake-k0s/kube.ts";
import { FAKE_KUBECONFIG, connectToFakeNodesApi, registeredEntriesOf } from "../support/fake-nodes-api.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, activeFakeUnit, startStoryNode } from "./story-node.ts";

const SYSTEM_UUID_PATH = "/sys/class/dmi/id/product_uuid";

export const KUBECONFIG_KEY = "a3ViZWNvbmZpZy1rZXk=";
export const KUBECONFIG = `apiVersion: v1
kind: Config
clusters: [{name: local, cluster: {server: "https://10.0.0.1:6443", certificate-authority-data: eA==}}]
contexts: [{name: Default, context: {cluster: local, user: user}}]
current-context: Default
users: [{name: user, user: {client-key-data: ${KUBECONFIG_KEY}}}]
`;

export const parseStoryDocument = (text: string | undefined): Document | undefined =>
  parseDocument(text ?? "", { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document;

const createCluster = () => ({
  controlPlane: { members: [] as string[], silent: [] as string[], leader: "c1" },
  kube: fakeKube(),
  grants: { records: [] },
  authority: crypto.randomUUID(),
});

const renderKubeletConfig = (authority: string): string => `
clusters: [{ cluster: { server: "https://10.0.0.1:6443", certificate-authority-data: ${btoa(authority)} } }]
users: [{ user: { client-certificate: /kubelet.pem, client-key: /kubelet.pem } }]`;

/** Story nodes run no watches, so the add-on watch polls whenever the status is read. */
function reportAddons({ machine: host, state, services: { status } }: StoryNode): void {
  const watcher = createAddonWatcher({
    host,
    state,
    isController: () => true,
    memoryPath: "/run/addons.json",
    emit() {},
  });
  const read = status.recent.bind(status);
  const recent: typeof status.recent = async () => {
    if (state.baseline.get()?.document.text.includes("addons") === true) await watcher.round();
    const addons = watcher.addons();
    return { ...(await read()), ...(addons && { addons }) };
  };
  Object.assign(status, { recent });
}

export type ClusterSite = ReturnType<typeof createClusterSite>;

export function createClusterSite(version?: string) {
  const operator = fakeHost({ nowMs: Date.now() });
  const nodes = new Map<string, StoryNode>();
  /** Also has the machines whose names newer ones have taken. */
  const booted: StoryNode[] = [];
  /** Entries such as `join c2`, `change w1` and `restart c1`, in order. */
  const log: string[] = [];
  let cluster = createCluster();
  /** The first boots that stay running until the test calls them. */
  const paused = new Map<string, () => void>();
  const hooks = {
    diskSerialOf: (name: string): string => name,
    shouldPause: (_name: string): boolean => false,
    kubeconfigOf: (_name: string): string => KUBECONFIG,
    /** If true, machines that go into service register their Node and can reach it through the Kubernetes API. */
    servesNodesApi: false,
  };
  function cctl(line: string, options?: CctlRunOptions): Promise<CctlResult> {
    // A node's clock stands still between commands, so its cached status would never expire.
    for (const { services } of booted) services.status.invalidate();
    return runCctl(operator, line.split(" "), options);
  }

  const memberships = new Map<string, { readonly hostname: string; readonly cluster: typeof cluster }>();
  const addressReaders = new Map<string, () => readonly string[]>();
  const instrumented = new WeakSet<StoryNode>();

  let applications: FakeApplicationsApi | undefined;

  function connectToApplications({ machine }: StoryNode): void {
    if (applications === undefined || machine.text("/var/lib/k0s/pki/ca.crt") === undefined) return;
    machine.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
    Object.assign(machine, { http: applications.serve(machine.http) });
  }

  /** Sets whether the machine's cluster sees its kubelet and its controller as running. */
  function setRunning(name: string, isRunning: boolean): void {
    const membership = memberships.get(name);
    if (membership === undefined) return;
    const {
      hostname,
      cluster: { controlPlane, kube },
    } = membership;
    const kubernetesNode = kube.nodes.get(hostname);
    if (kubernetesNode !== undefined) kubernetesNode.isReady = isRunning || undefined;
    controlPlane.silent = [
      ...controlPlane.silent.filter((each) => each !== hostname),
      ...(isRunning ? [] : [hostname]),
    ];
  }

  function putInService(name: string, node: StoryNode, text: string, document: Document): void {
    const { machine, k0s, services } = node;
    const host = node.address.split(":")[0] ?? "";
    const secretOf = (field: string) =>
      machine.text(field.startsWith("ha.") ? "/etc/corium/secrets/vrrp" : "")?.trim() ?? "x";
    node.bootstrap(text, { addresses: { unicastSourceIp: host }, secretOf });
    log.push(`join ${name}`);
    const { controlPlane, kube, authority } = cluster;
    const hostname = document.node.name ?? name;
    const [machineID, systemUUID] = ["/etc/machine-id", SYSTEM_UUID_PATH].map(
      (path) => machine.text(path)?.trim() ?? "",
    );
    const keepsNode = hooks.servesNodesApi && kube.nodes.has(hostname);
    if (document.role !== "controller" && !keepsNode)
      kube.nodes.set(hostname, {
        isReady: true,
        annotations: {},
        ...(machineID && { machineID }),
        ...(systemUUID && { systemUUID }),
      });
    memberships.set(name, { hostname, cluster });
    if (document.role === "worker") {
      machine.unitTable.set("k0sworker.service", { ...activeFakeUnit });
      machine.put("/var/lib/k0s/kubelet.conf", renderKubeletConfig(authority));
    } else {
      controlPlane.members = [...controlPlane.members, hostname];
      controlPlane.silent = controlPlane.silent.filter((each) => each !== hostname);
      machine.put("/var/lib/k0s/pki/ca.crt", authority);
    }
    Object.assign(k0s, { controlPlane, kube, hasLeftEtcd: false });
    Object.assign(services, { kubeconfigs: fakeGrantStore(cluster.grants, () => hooks.kubeconfigOf(name)) });
    if (hooks.servesNodesApi) {
      connectToFakeNodesApi(machine, kube, document);
      if (!keepsNode) Object.assign(kube.nodes.get(hostname) ?? {}, registeredEntriesOf(document));
    }
    connectToApplications(node);
    if (instrumented.has(node)) return;
    instrumented.add(node);
    reportAddons(node);
    const http = machine.http;
    // A reset asks each etcd peer whether it is alive.
    const askPeer: typeof http = async (request) => {
      const { hostname: peer, port } = new URL(request.url);
      return port === "2380" && !controlPlane.silent.includes(peer) ? fail("tls", "bad certificate") : http(request);
    };
    Object.assign(machine, { http: askPeer });
    k0s.on("kubectl delete node", (call) => {
      if (kube.nodes.delete(call.name)) log.push(`delete ${call.name}`);
    });
    k0s.on("kubectl drain", ({ args }) => void log.push(`drain ${args[2]}`));
    k0s.on("etcd leave", ({ flag }) => void log.push(`leave ${flag("--peer-address") ?? name}`));
    k0s.on("reset", () => {
      log.push(`reset ${name}`);
      setRunning(name, false);
    });
    const link = {
      ifname: "eth0",
      flags: ["UP", "LOWER_UP"],
      addr_info: [{ family: "inet", local: "10.0.0.1", prefixlen: 24, scope: "global" }],
    };
    machine.programs.set("ip", ({ argv }) => JSON.stringify(argv.includes("addr") ? [link] : []));
    k0s.on("kubeconfig", () => hooks.kubeconfigOf(name));
    const apply = services.apply.apply.bind(services.apply);
    services.apply.apply = (request) => {
      if (request.isDryRun !== true) log.push(`${request.isCoordinated === true ? "stage" : "change"} ${name}`);
      return apply(request);
    };
  }

  /** Starts a machine at 127.0.0.`number`, with the MAC address 52:54:00:00:00:`number`. */
  async function boot(name: string, number: number, { isLive = false, isClaimed = true } = {}): Promise<StoryNode> {
    const node = await startStoryNode(
      {
        ha: async () => ({ vip: "10.0.0.50", holder: name === "c1" }),
        addresses: async () => addressReaders.get(name)?.() ?? [`127.0.0.${number}`],
      },
      `127.0.0.${number}`,
      version,
    );
    nodes.set(name, node);
    booted.push(node);
    const { machine, state, services } = node;
    node.boot.mode = isLive ? "live" : "disk";
    machine.put("/sys/class/net/eth0/address", `52:54:00:00:00:${number}\n`);
    machine.put("/etc/machine-id", `${crypto.randomUUID().replaceAll("-", "")}\n`);
    machine.put(SYSTEM_UUID_PATH, `board-${number}\n`);
    machine.put("/proc/self/mounts", "/dev/vda8 /var ext4 rw 0 0\n");
    // Fake machines share one seed, which would give all of them the same WireGuard key.
    Object.assign(machine.random, realRandom);
    machine.programs.set("wg", () => "");
    const stage = async () => (state.baseline.get() ? "done" : state.documents.latest() ? "running" : "idle");
    const advance = (): void => {
      const text = state.documents.latest()?.text;
      const document = parseStoryDocument(text);
      if (text === undefined || document === undefined || state.baseline.get() !== undefined) return;
      node.boot.mode = "disk";
      if (document.join !== undefined && machine.text("/etc/corium/secrets/join-token") === undefined) return;
      if (hooks.shouldPause(name)) paused.set(name, advance);
      else putInService(name, node, text, document);
    };
    Object.assign(services.bootstrap, { state: stage, settled: stage, startUnlessRunning: async () => ok(advance()) });
    const planFirstBoot = async ({ install }: Document): Promise<FirstBootPlan> => {
      const disk = { device: "/dev/vda", description: "/dev/vda", sizeBytes: 1, use: "system", content: "ext4" };
      const snapshot = { identity: { serial: hooks.diskSerialOf(name), sizeBytes: 1 }, signatures: [] };
      const willInstall = isLive && install !== undefined;
      return {
        isLive,
        willInstall,
        disks: willInstall ? [{ ...disk, effect: "erased", field: "install.disk", snapshot }] : [],
        problems: [],
        warnings: [],
      };
    };
    Object.assign(services, { planFirstBoot });
    await cctl("pki init");
    await cctl("backup key");
    if (isClaimed) await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint}`);
    return node;
  }

  function node(name: string): StoryNode {
    const found = nodes.get(name);
    if (found === undefined) throw new Error(`no node ${name}`);
    return found;
  }

  return {
    operator,
    log,
    hooks,
    paused,
    kubernetesNodes: cluster.kube.nodes,
    /** The machines that go into service from now on form a new cluster. */
    startAnotherCluster: () => void (cluster = createCluster()),
    /** Gives the controllers a Kubernetes API with workloads. The log gets `stop ID` and `start ID` for their pods. */
    serveApplications(): FakeApplicationsApi {
      if (applications !== undefined) return applications;
      applications = fakeApplicationsApi();
      applications.hooks.onPodChange = (id, isRunning) => void log.push(`${isRunning ? "start" : "stop"} ${id}`);
      booted.forEach(connectToApplications);
      return applications;
    },
    cctl,
    boot,
    node,
    /** Replaces the addresses that the machine reports as its own. */
    setAddresses: (name: string, read: () => readonly string[]) => void addressReaders.set(name, read),
    etcdMembers: (): readonly string[] => cluster.controlPlane.members,
    async powerOff(name: string): Promise<void> {
      setRunning(name, false);
      await node(name).disconnect();
    },
    async powerOn(name: string): Promise<void> {
      setRunning(name, true);
      await node(name).reconnect();
    },
    /** Runs the last `cctl cluster apply` command that a hint in `output` names. */
    followHint(output: string): Promise<CctlResult> {
      const hint = [...output.matchAll(/cctl (cluster apply -f [^`;\n]*)/g)].at(-1)?.[1];
      if (hint === undefined) throw new Error(`no hint names cctl cluster apply:\n${output}`);
      return cctl(`${hint} --yes`);
    },
    apply: (flags = "--yes", options?: CctlRunOptions) => cctl(`cluster apply -f cluster.yaml ${flags}`, options),
    /** Writes the cluster file. A name that starts with `c` is a controller. `more` has further fields by name. */
    write(names: readonly string[], head = "", more: Readonly<Record<string, object>> = {}): void {
      const machines = names.map((name) => ({
        name,
        role: name.startsWith("c") ? "controller" : "worker",
        address: nodes.get(name)?.address,
        ...more[name],
      }));
      const all = head.includes("all:") ? "" : "all: { cluster: { name: shop, endpoint: 10.0.0.50 } }\n";
      operator.put("cluster.yaml", `${all}${head}\nmachines: ${JSON.stringify(machines)}\n`);
    },
    documentOf: (name: string) =>
      parseStoryDocument((node(name).state.baseline.get()?.document ?? node(name).state.documents.latest())?.text),
    close: () => Promise.all(booted.map((one) => one.close())),
  };
}
