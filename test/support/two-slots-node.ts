/**
 * The node on a machine with two slots (two-slots.ts): its documents, and everything that a trial boot's health gates
 * check.
 */
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument, type ParsedDocument } from "../../config/load.ts";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { renderNodeConfig } from "../../render/node-config.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { FakeHost, FakeProgram } from "./fake-host.ts";
import { fakeK0s, k0sError } from "./fake-k0s.ts";
import { recordBaseline } from "./in-service.ts";
import type { InheritedSettings } from "../../config/inherited.ts";

const ADDRESS = "192.0.2.10";

const COMMON = "node: {name: n1}\ndisks: [{name: data, device: {serial: A1}, mountPoint: /var/lib/k0s}]\n";
const STACK = `manifests:
  - name: site
    files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}]
`;
export const TWO_SLOT_DOCUMENTS = {
  sqlite: `role: single\n${COMMON}${STACK}upgrades: {automatic: download}\n`,
  etcd: `role: controller\n${COMMON}${STACK}`,
  worker: `role: worker\n${COMMON}join: {tokenFrom: {file: /etc/corium/secrets/token}}\n`,
};

const parsed = new Map<string, ParsedDocument>();
export const parseDocumentCached = (text: string, inherited: InheritedSettings = {}): ParsedDocument =>
  parsed.getOrInsertComputed(JSON.stringify(inherited) + text, () =>
    parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited }),
  );

/**
 * Installs the files and baseline of the older release, which rendered every k0s file differently and had no timers.
 */
export function installOldRelease(host: FakeHost, state: NodeStateStore, text: string, unit: string): void {
  const { document, findings } = parseDocumentCached(text);
  if (document === undefined) throw new Error(JSON.stringify(findings));
  const addresses = { nodeIp: ADDRESS };
  const files = renderNodeConfig({ document, hostname: "n1", machineId: "m", addresses })
    .files.filter(({ path }) => !/corium-upgrade|-token$/.test(path))
    .map((file) => (file.path.endsWith(".yaml") ? { ...file, content: "# of the old renderer\n" } : file));
  const content = `[Service]\nExecStart=/usr/bin/k0s ${unit.slice(3, -8)}\n`;
  const others = [
    { path: `/etc/systemd/system/${unit}`, content },
    { path: nodePaths().config, content: text },
  ];
  for (const file of [...files, ...others])
    host.put(file.path.replace(/^\/etc\//, "/var/lib/corium/etc/"), file.content);
  host.sync();
  const rendered = Object.fromEntries(files.map((file) => [file.path, sha256Of(file.content)]));
  recordBaseline(state, text, { rendered, addresses, renderVersion: RENDER_VERSION - 1 });
  state.meta.set("in-service-at-ms", "1");
}

export const HEALTHY_NODE_CONDITIONS = {
  /** If true, the kernel panics or the initramfs finds no root. */
  panics: false,
  hostname: "n1",
  /** If set, the kernel gets this instead of the arguments of its slot. */
  argument: undefined as string | undefined,
  nameServer: "nameserver 192.0.2.1",
  problems: [] as readonly string[],
  hasApi: true,
  apiRestarts: 0,
  address: ADDRESS as string | undefined,
  hasRoute: true,
  hasNetworkDriver: true,
  isMounted: true,
  takesConfig: true,
  k0sLoops: false,
  hasController: true,
  isReady: true,
  /** Without a kubelet, the API server keeps the Node and its pods as the previous boot left them. */
  hasKubelet: true,
  /** Without a pod network, the kubelet reports the previous boot's containers as terminated and starts none. */
  hasPodNetwork: true,
  /** How many pods the node has, and how many of them are in CrashLoopBackOff. */
  pods: 2,
  waitingPods: 0,
  /** If true, a Job's pod is starting. */
  startsJob: false,
  /** If true, k0s on a worker reaches the API server through a pod. */
  hasLocalBalancer: false,
  listsPods: true,
};

export type SimulatedNodeConditions = typeof HEALTHY_NODE_CONDITIONS;

const pem = (label: string): string => btoa(`-----BEGIN ${label}-----\nx\n-----END ${label}-----`);

export const FAKE_KUBELET_KUBECONFIG = JSON.stringify({
  clusters: [{ cluster: { server: "https://cluster", "certificate-authority-data": pem("CERTIFICATE") } }],
  users: [{ user: { "client-certificate-data": pem("CERTIFICATE"), "client-key-data": pem("KEY") } }],
});

export function createSimulatedNodePrograms(
  health: () => SimulatedNodeConditions,
  k0sVersion: () => string,
): Record<string, FakeProgram> {
  const k0s = fakeK0s({ slowness: 0 });
  k0s.on("version", () => `${k0sVersion()}\n`);
  k0s.on("kubectl", "ok");
  k0s.on("config", () => (health().takesConfig ? "" : k0sError("spec.x is gone")));
  k0s.on("*", () => {
    const { k0sLoops, hasController, hasKubelet, hasLocalBalancer } = health();
    k0s.isConnected = hasController && (hasKubelet || !hasLocalBalancer);
    k0s.exits = Array.from({ length: k0sLoops ? 99 : 0 }, () => ({ afterMs: 2_000, says: "no such flag" }));
  });
  return {
    k0s: k0s.program,
    ip: ({ argv }) => {
      const { address, hasRoute, hasNetworkDriver } = health();
      if (!hasNetworkDriver) return "[]";
      if (argv.includes("route")) return JSON.stringify(hasRoute ? [{ dst: "default", dev: "eth0" }] : []);
      const addresses = address === undefined ? [] : [{ family: "inet", local: address, prefixlen: 24 }];
      return JSON.stringify([{ ifname: "eth0", mtu: 1500, flags: ["UP"], addr_info: addresses }]);
    },
    findmnt: () => JSON.stringify({ filesystems: health().isMounted ? [{ target: "/var/lib/k0s" }] : [] }),
  };
}

export interface SimulatedBoot {
  readonly id: string;
  readonly atMs: number;
}

function podsOf(health: SimulatedNodeConditions, boot: SimulatedBoot): readonly object[] {
  const earlier = new Date(boot.atMs - 3_600_000).toISOString();
  const stateOf = (index: number): object => {
    if (!health.hasKubelet) return { running: { startedAt: earlier } };
    if (!health.hasPodNetwork) return { terminated: { reason: "Unknown", startedAt: earlier } };
    if (index < health.waitingPods) return { waiting: { reason: "CrashLoopBackOff" } };
    return { running: { startedAt: new Date(boot.atMs).toISOString() } };
  };
  const pod = (name: string, restartPolicy: string, state: object): object => ({
    metadata: { name, namespace: "default", uid: name },
    spec: { restartPolicy },
    status: { startTime: earlier, containerStatuses: [{ state, ready: "running" in state }] },
  });
  return [
    ...Array.from({ length: health.pods }, (_, index) => pod(`web-${index}`, "Always", stateOf(index))),
    ...(health.startsJob ? [pod("report", "Never", { waiting: { reason: "ContainerCreating" } })] : []),
  ];
}

export const createSimulatedNodeHttp =
  (health: () => SimulatedNodeConditions, boot: () => SimulatedBoot): HttpClient =>
  async ({ url }) => {
    const { hasApi, hasController, hasKubelet, isReady, listsPods } = health();
    if (url.includes("/pods") && !listsPods) return fail("timeout", "no answer");
    if (!(url.endsWith("/v1/health") ? hasApi : hasController)) return fail("refused", "connection refused");
    const items = podsOf(health(), boot());
    const from = Number(URL.parse(url)?.searchParams.get("continue"));
    const pods = {
      items: items.slice(from, from + 100),
      metadata: { continue: from + 100 < items.length ? `${from + 100}` : "" },
    };
    const ready = { type: "Ready", status: isReady ? "True" : "False", message: "no network plugin" };
    const status = {
      nodeInfo: { bootID: hasKubelet ? boot().id : "an earlier boot" },
      conditions: [{ ...ready, lastHeartbeatTime: new Date(boot().atMs).toISOString() }],
    };
    const body = url.includes("/pods") ? pods : { kind: "Node", status };
    return ok({ status: 200, url, body: Buffer.from(JSON.stringify(body)) });
  };
