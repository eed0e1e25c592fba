/**
 * Simulates the kubelet on a node: it registers the Node, writes the CNI's and the kubelet's files, and keeps the Node
 * Ready.
 */
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { callSimApi, renderSimKubeConfig, type SimKubeConfig } from "./api-client.ts";
import { findFirstPublicAddress } from "./config.ts";
import { valueAtPath } from "./config-values.ts";
import type { ParsedPflags } from "./flags.ts";
import { bootstrapSimKubelet } from "./kubelet-bootstrap.ts";
import { startSimKonnectivityAgent } from "./konnectivity/agent.ts";
import { findResourceTypeByName, buildResourcePath, type SimKubeObject, type KubeResourceType } from "./resources.ts";
import { isRecord } from "./schema.ts";
import { SIM_BANNER, writeSimLog, resolveUnderSimRoot, SimError } from "./simulator.ts";
import type { SimObjectStore } from "./store.ts";
import { writeSimFileAtomically } from "./write-atomic.ts";

const NODES: KubeResourceType = { group: "", version: "v1", kind: "Node", plural: "nodes", isNamespaced: false };
const HEARTBEAT_MS = 5000;
const NODE_GRACE_PERIOD_MS = 40_000;

export interface SimKubelet {
  /** Resolves once the kubelet has its own certificate. */
  readonly bootstrapped: Promise<void>;
  /** Resolves once the kubelet's kubeconfig exists and the Node is registered. */
  readonly ready: Promise<void>;
  stop(): void;
}

export interface SimKubeletOptions {
  readonly dataDir: string;
  readonly parsed: ParsedPflags;
  readonly kubeConfig: SimKubeConfig;
  readonly isController: boolean;
  readonly isTainted: boolean;
  /** A dual-stack node needs an address of each family, which k0s cannot resolve from the node's name. */
  readonly isDualStack: boolean;
  /** Whether controllers reach this node through a konnectivity agent. A single-node cluster has none. */
  readonly hasAgent: boolean;
  /** The CNI provider. With `custom`, the Node is Ready only once something else has written a CNI configuration. */
  readonly provider: string;
}

/**
 * Returns the value of a flag such as `--node-ip` or `--hostname-override` inside `--kubelet-extra-args`. The text is
 * split on spaces, and the last occurrence wins.
 */
export function findKubeletExtraArg(parsed: ParsedPflags, name: string): string | undefined {
  const words = parsed.text("kubelet-extra-args").split(" ");
  return words.findLast((word) => word.startsWith(`--${name}=`))?.slice(name.length + 3);
}

function nodeObject(options: SimKubeletOptions, name: string): SimKubeObject {
  const { parsed } = options;
  const labels: Record<string, string> = { "kubernetes.io/hostname": name, "kubernetes.io/os": "linux" };
  if (options.isController) {
    labels["node.k0sproject.io/role"] = "control-plane";
    labels["node-role.kubernetes.io/control-plane"] = "true";
  }
  for (const pair of parsed.list("labels")) {
    const [key = "", value = ""] = pair.split("=");
    labels[key] = value;
  }
  const taints = parsed.list("taints").map((taint) => {
    const [, key = "", value, effect] = /^([^=:]+)(?:=([^:]*))?:(\w+)$/.exec(taint) ?? [];
    return { key, ...(value === undefined ? {} : { value }), effect };
  });
  if (options.isController && options.isTainted)
    taints.push({ key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" });
  return { apiVersion: "v1", kind: "Node", metadata: { name, labels }, spec: taints.length === 0 ? {} : { taints } };
}

function status(options: SimKubeletOptions, name: string): unknown {
  const nodeIp = findKubeletExtraArg(options.parsed, "node-ip") ?? findFirstPublicAddress() ?? "127.0.0.1";
  const problem = setUpCniFiles(options.provider);
  const now = new Date().toISOString();
  return {
    addresses: [
      ...nodeIp.split(",").map((address) => ({ type: "InternalIP", address })),
      { type: "Hostname", address: name },
    ],
    nodeInfo: {
      kubeletVersion: "v1.36.8+k0s-sim",
      osImage: SIM_BANNER,
      machineID: machineId(),
      bootID: readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim(),
      architecture: "amd64",
    },
    conditions: [
      problem === undefined
        ? {
            type: "Ready",
            status: "True",
            reason: "KubeletReady",
            message: "kubelet is posting ready status",
            lastHeartbeatTime: now,
          }
        : { type: "Ready", status: "False", reason: "KubeletNotReady", message: problem, lastHeartbeatTime: now },
    ],
  };
}

/** The real kubelet exits at every start, before it posts a status, if it can't create one of its directories. */
function canKubeletStart({ parsed, dataDir }: SimKubeletOptions): boolean {
  const given = parsed.text("kubelet-root-dir");
  const directory = given === "" ? join(dataDir, "kubelet") : resolveUnderSimRoot(given);
  return statSync(join(directory, "pod-resources"), { throwIfNoEntry: false })?.isFile() !== true;
}

function machineId(): string {
  const path = resolveUnderSimRoot("/etc/machine-id");
  return existsSync(path) ? readFileSync(path, "utf8").trim() : "";
}

/**
 * Writes the CNI's binaries and configuration to the host as the provider's pod would, so a read-only directory is
 * detected. Returns why the network is not ready, if it is not.
 */
function setUpCniFiles(provider: string): string | undefined {
  const configuration = resolveUnderSimRoot("/etc/cni/net.d");
  if (provider === "custom")
    return existsSync(join(configuration)) && [...new Bun.Glob("*.{conf,conflist}").scanSync(configuration)].length > 0
      ? undefined
      : "container runtime network not ready: cni plugin not initialized";
  try {
    const programs =
      provider === "calico" ? ["calico", "calico-ipam"] : ["bridge", "host-local", "loopback", "portmap"];
    for (const [directory, names] of [
      [resolveUnderSimRoot("/opt/cni/bin"), programs],
      [resolveUnderSimRoot("/usr/libexec/k0s/kubelet-plugins/volume/exec"), ["k0s-sim"]],
    ] as const) {
      mkdirSync(directory, { recursive: true });
      for (const name of names)
        if (!existsSync(join(directory, name)))
          writeFileSync(join(directory, name), `# ${SIM_BANNER}\n`, { mode: 0o755 });
    }
    mkdirSync(configuration, { recursive: true });
    const file = provider === "calico" ? "10-calico.conflist" : "10-kuberouter.conflist";
    if (!existsSync(join(configuration, file)))
      writeFileSync(
        join(configuration, file),
        `${JSON.stringify({ cniVersion: "1.0.0", name: "k0s-sim", plugins: [] })}\n`,
      );
    return undefined;
  } catch (error) {
    return `container runtime network not ready: ${error instanceof Error ? error.message : String(error)}`;
  }
}

export function startSimKubelet(options: SimKubeletOptions): Promise<SimKubelet> {
  const name = (findKubeletExtraArg(options.parsed, "hostname-override") ?? hostname()).toLowerCase();
  if (options.isDualStack && findKubeletExtraArg(options.parsed, "node-ip") === undefined)
    throw new SimError(
      `failed to start worker components: failed to detect node IPs for "${name}": node name IP address lookup didn't return addresses for both families: IPv4: 127.0.1.1, IPv6: <nil>`,
    );
  const { promise: ready, resolve } = Promise.withResolvers<void>();
  const bootstrapped = Promise.withResolvers<void>();
  let shouldRun = true;
  let agent: ReturnType<typeof startSimKonnectivityAgent> | undefined;
  async function run(): Promise<void> {
    const kubelet = join(options.dataDir, "kubelet.conf");
    let config = options.kubeConfig;
    let isRegistered = false;
    while (shouldRun) {
      try {
        if (config.token !== undefined) {
          const credentials = await bootstrapSimKubelet(config, name, () => shouldRun);
          if (credentials === undefined) return;
          config = credentials;
        }
        bootstrapped.resolve();
        if (options.hasAgent)
          agent ??= startSimKonnectivityAgent(config, {
            node: name,
            isController: options.isController,
            dataDir: options.dataDir,
          });
        if (!existsSync(kubelet))
          writeSimFileAtomically(kubelet, renderSimKubeConfig(config, "default-context"), 0o600);
        // k0s itself keeps running and responding while its kubelet is down.
        if (!canKubeletStart(options)) {
          resolve();
          await Bun.sleep(HEARTBEAT_MS);
          continue;
        }
        if (!isRegistered) isRegistered = await register(config, options, name);
        // The kubelet of a controller talks to its own API server.
        const route = (options.isController ? undefined : agent?.balanced()) ?? config;
        const reply = await callSimApi(route, "PATCH", buildResourcePath(NODES, undefined, name), {
          status: status(options, name),
        });
        // Like the real kubelet, this registers only at startup and does not recreate a deleted Node.
        if (reply.status === 404)
          writeSimLog("error", `Error getting the current node from lister: node "${name}" not found`, "kubelet");
        else if (reply.status === 200) resolve();
        else throw new Error(`node status: ${reply.status}`);
      } catch (error) {
        writeSimLog("warning", `node ${name}: ${error instanceof Error ? error.message : String(error)}`, "kubelet");
      }
      await Bun.sleep(isRegistered ? HEARTBEAT_MS : 1000);
    }
  }
  void run();
  return Promise.resolve({
    ready,
    bootstrapped: bootstrapped.promise,
    stop: () => {
      shouldRun = false;
      agent?.stop();
    },
  });
}

/** Registers the Node. Labels and taints apply only at creation, so an existing Node is left unchanged. */
async function register(config: SimKubeConfig, options: SimKubeletOptions, name: string): Promise<boolean> {
  const reply = await callSimApi(config, "POST", buildResourcePath(NODES, undefined), nodeObject(options, name));
  if (reply.status !== 201 && reply.status !== 409) throw new Error(`node registration: ${reply.status}`);
  if (reply.status === 201) writeSimLog("info", `registered node ${name}`, "kubelet");
  return true;
}

/**
 * Returns a function that runs one pass of the node controller: a Node whose heartbeat has not changed for 40 s is no
 * longer Ready. As in Kubernetes, that time is measured on the local clock. The heartbeat's timestamp comes from
 * another machine and is only compared with the previous one.
 */
export function createSimNodeController(
  store: SimObjectStore,
  nowMs: () => number = () => performance.now(),
): () => void {
  const seen = new Map<string, { readonly heartbeat: string; readonly sinceMs: number }>();
  return () => {
    const nodes = findResourceTypeByName(store.resources(), "nodes");
    if (nodes === undefined) return;
    for (const node of store.list(nodes)) {
      const conditions = valueAtPath(node, "status", "conditions");
      const condition: unknown = Array.isArray(conditions) ? conditions[0] : undefined;
      if (!isRecord(condition) || condition["status"] === "Unknown") continue;
      const heartbeat = String(condition["lastHeartbeatTime"]);
      const known = seen.get(node.metadata.name);
      if (known?.heartbeat !== heartbeat) seen.set(node.metadata.name, { heartbeat, sinceMs: nowMs() });
      else if (nowMs() - known.sinceMs >= NODE_GRACE_PERIOD_MS) {
        const lost = {
          ...condition,
          status: "Unknown",
          reason: "NodeStatusUnknown",
          message: "Kubelet stopped posting node status.",
        };
        store.put({ ...node, status: { ...(node["status"] as object), conditions: [lost] } });
      }
    }
  };
}
