/** Simulates `k0s controller`, which runs until it receives a signal to stop. */
import { chmodSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join, resolve } from "node:path";
import { createApiHandler } from "./api-handler.ts";
import { loadConfig, NODE_CONFIG } from "./config.ts";
import { at, numberAt, textAt } from "./config-values.ts";
import { aloneCluster, startCluster } from "./etcd/cluster.ts";
import { COMPONENTS, CONTROLLER } from "./flag-sets.ts";
import { parseFlags, type Parsed } from "./flags.ts";
import { announceMember } from "./etcd/announce.ts";
import { endingMs } from "./ending.ts";
import { createCollector } from "./garbage.ts";
import { createExtension } from "./helm/extension.ts";
import { joinControlPlane, serveJoinApi } from "./join.ts";
import { addressesOf, directTunnel, startTunnel } from "./konnectivity/server.ts";
import { createSettings } from "./konnectivity/settings.ts";
import { startLeases } from "./leases.ts";
import { createDeployer } from "./manifests/deployer.ts";
import { createOwnStacks } from "./manifests/own-stacks.ts";
import { memberName } from "./etcd/members.ts";
import { startKeepalived } from "./keepalived.ts";
import { pacedClock, pause, repeat } from "./pace.ts";
import { preparePki } from "./pki.ts";
import { preFlight } from "./pre-flight.ts";
import { adminConfig, dropRuntime, isAlive, readRuntime, writeRuntime } from "./runtime.ts";
import { BANNER, fault, log, rooted, SIM_VERSION, SimError } from "./stand-in.ts";
import { isRunning, serveStatus, type Status } from "./status.ts";
import { DATASTORES, isSpoilt, leaveLog, openStore, type Store } from "./store.ts";
import { decodeToken } from "./token.ts";
import { checkTokenSources, readToken } from "./token-source.ts";
import { listenTls, type TlsListener } from "./tls-server.ts";
import { nodeController, startWorkload, type Workload } from "./workload.ts";

/** How often each component polls for work. */
const POLL_INTERVAL_MS = 1000;

export async function runController(argv: readonly string[]): Promise<void> {
  const parsed = parseFlags(CONTROLLER, argv);
  checkTokenSources(parsed);
  for (const name of parsed.list("disable-components"))
    if (!COMPONENTS.has(name)) throw new SimError(`unknown component ${name}`);
  log("info", `${BANNER} (${SIM_VERSION})`);
  const markStarted = failOnEarlySigterm();
  if (!parsed.list("disable-components").includes("update-prober")) log("info", "initializing UpdateProber");
  await guardStart(parsed);
  const isSingle = parsed.isSet("single");
  const config = await loadConfig({
    path: parsed.text("config"),
    isSingle,
    featureGates: parsed.text("feature-gates"),
    failing: NODE_CONFIG,
  });
  if (isSingle && at(config, "spec", "network", "controlPlaneLoadBalancing", "enabled") === true)
    throw new SimError("control plane load balancing cannot be used in a single-node cluster");
  if (isSingle && at(config, "spec", "network", "nodeLocalLoadBalancing", "enabled") === true)
    throw new SimError("node-local load balancing cannot be used in a single-node cluster");
  const hasWorkload = isSingle || parsed.isSet("enable-worker");
  preFlight({ isWorker: hasWorkload, isIgnored: parsed.isSet("ignore-pre-flight-checks") });
  const dataDir = rooted(resolve(parsed.text("data-dir")));
  prepareDataDir(dataDir);
  const runtime = {
    dataDir: resolve(parsed.text("data-dir")),
    configPath: resolve(parsed.text("config")),
    pid: process.pid,
  };
  writeRuntime(runtime);

  // A node with etcd data has already joined and no longer needs a token.
  const token = existsSync(join(dataDir, "etcd/member")) ? undefined : readToken(parsed);
  if (token !== undefined) {
    const errorPrefix = "failed to join controller: failed to create join client: failed to decode token";
    await joinControlPlane(decodeToken(token, errorPrefix), dataDir, config);
  }
  const pki = await preparePki(dataDir, config, hostname());
  const isEtcd = textAt(config, "spec", "storage", "type") === "etcd";
  const datastore = join(dataDir, isEtcd ? DATASTORES.etcd : DATASTORES.kine);
  while (isSpoilt(datastore)) {
    log("error", "database disk image is malformed", "kine");
    await pause(10_000);
  }
  const store = openStore(datastore);
  ensureNamespaces(store);
  if (parsed.isSet("init-only")) return;
  const cluster = isEtcd ? await startCluster({ dataDir, config, store }) : aloneCluster;

  const startDelayMs = Number(fault("slow-start") ?? "0");
  if (startDelayMs > 0) await Bun.sleep(startDelayMs);
  while (fault("never-ready") !== undefined) await Bun.sleep(200);
  const isBoundToAddress = at(config, "spec", "api", "onlyBindToAddress") === true;
  const port = numberAt(config, 6443, "spec", "api", "port");
  // A single node needs no tunnel: it has no other controllers and reaches its kubelet directly.
  const isDirect = isSingle || parsed.list("disable-components").includes("konnectivity-server");
  const tunnel = isDirect ? directTunnel : await startTunnel(config, pki);
  const handleRequest = createApiHandler({ config, store, cluster, pki, tunnel, admin: adminConfig(runtime.dataDir) });
  const peerAddress = textAt(config, "spec", "storage", "etcd", "peerAddress");
  const listeners: TlsListener[] = [];
  for (const address of addressesOf(config, isBoundToAddress)) {
    const host = address === undefined ? {} : { host: address };
    const hasLeader = (): boolean => cluster.leader() !== undefined;
    const joinPort = numberAt(config, 9443, "spec", "api", "k0sApiPort");
    listeners.push(
      await listenTls({ port, pair: pki.server, ca: pki.ca.cert, ...host }, handleRequest),
      await serveJoinApi({ port: joinPort, dataDir, pki, store, hasLeader, peerAddress, ...host }),
    );
  }
  log("info", `listening on port ${port}`, "kube-apiserver");
  const keepalived = startKeepalived(config);
  // A single node runs no leader election.
  const leases = isSingle
    ? undefined
    : startLeases({ name: memberName(config), store, cluster, admin: adminConfig(runtime.dataDir) });
  const leads = (): boolean => (leases === undefined ? cluster.isLeader() : leases.leads());
  const nowMs = pacedClock();
  const helm = createExtension({ store, config, leads, nowMs });
  const fillStacks = createOwnStacks(join(dataDir, "manifests"), config, nowMs);
  const deploy = createDeployer({ store, root: join(dataDir, "manifests"), leads, nowMs });
  const collect = createCollector({ store, isSingle, leads, nowMs });
  const promote = (): void => {
    if (leads()) cluster.promote();
  };
  const writeSettings = createSettings(store, config, leads);
  const components = [() => helm.look(), deploy, fillStacks, collect, promote, writeSettings].map((poll) =>
    // A file may vanish between listing and reading.
    repeat(POLL_INTERVAL_MS, poll, (error) => log("error", String(error), "applier-manager")),
  );
  const announced = isEtcd
    ? announceMember({ name: memberName(config), peerAddress, store, cluster, admin: adminConfig(runtime.dataDir) })
    : undefined;
  const markLost = nodeController(store);
  const lostNodeTimer = setInterval(() => {
    if (cluster.isLeader()) markLost();
  }, 5000);

  let workload: Workload | undefined;
  if (hasWorkload)
    workload = await startWorkload({
      dataDir,
      parsed,
      kubeConfig: adminConfig(runtime.dataDir),
      isController: true,
      hasAgent: !isDirect,
      isDualStack: at(config, "spec", "network", "dualStack", "enabled") === true,
      isTainted: !isSingle && !parsed.isSet("no-taints"),
      provider: textAt(config, "spec", "network", "provider"),
    });
  const status = serveStatus(
    parsed.text("status-socket"),
    async (): Promise<Status> => {
      if (workload !== undefined) await workload.ready;
      return {
        Version: SIM_VERSION,
        Pid: process.pid,
        PPid: 0,
        Role: "controller",
        SysInit: "",
        StubFile: "",
        Output: "",
        Workloads: hasWorkload,
        SingleNode: isSingle,
        Args: [process.env["K0S_SIM_EXE"] ?? "k0s", "controller", ...argv],
        WorkerToAPIConnectionStatus: { Message: "", Success: workload !== undefined },
        ClusterConfig: config,
        K0sVars: {
          DataDir: runtime.dataDir,
          StatusSocketPath: parsed.text("status-socket"),
          StartupConfigPath: runtime.configPath,
        },
      };
    },
    () => cluster.leader() !== undefined,
  );
  log("info", "control plane is up");
  markStarted();
  await untilTold();
  log("info", "shutting down");
  clearInterval(lostNodeTimer);
  const isUpgrading = helm.interrupt();
  const [hasLeader, hasLeft, isShared] = [cluster.leader() !== undefined, cluster.hasLeft(), keepalived !== undefined];
  for (const part of [leases, announced, status, workload, ...components, keepalived, tunnel, ...listeners])
    part?.stop();
  await pause(endingMs({ hasLeader, hasLeft, isShared, isUpgrading }));
  await cluster.stop();
  store.close();
  if (!isEtcd) leaveLog(datastore);
  dropRuntime();
}

/** Throws if the `restart-loop` fault is on, or if another instance is already running. */
export async function guardStart(parsed: Parsed): Promise<void> {
  if (fault("restart-loop") !== undefined) {
    await Bun.sleep(500);
    throw new SimError("failed to start: the test wants it so");
  }
  const running = readRuntime();
  if (running.pid !== process.pid && isAlive(running.pid) && (await isRunning(parsed.text("status-socket"))))
    throw new SimError("failed to initialize runtime config: another instance of k0s is already running");
}

/**
 * Makes a SIGTERM during startup fail with the health check error that k0s prints. Returns a function that removes the
 * handler.
 */
function failOnEarlySigterm(): () => void {
  const fail = (): never => {
    process.stderr.write("Error: failed to start controller node components: Etcd health-check timed out\n");
    process.exit(1);
  };
  process.once("SIGTERM", fail);
  return () => process.off("SIGTERM", fail);
}

export function untilTold(): Promise<void> {
  const { promise, resolve: done } = Promise.withResolvers<undefined>();
  for (const signal of ["SIGTERM", "SIGINT"] as const)
    process.once(signal, () => {
      done(undefined);
    });
  return promise;
}

/** Creates the data directory. k0s unpacks its binaries there and runs them, so this fails on a noexec mount. */
export function prepareDataDir(dataDir: string): void {
  for (const name of ["bin", "pki/etcd", "manifests", "images", "containerd", "kubelet", "helmhome", "etcd"])
    mkdirSync(join(dataDir, name), { recursive: true, mode: name === "etcd" ? 0o700 : 0o755 });
  for (const name of ["kubelet", "containerd", "runc", "kube-apiserver", "etcd", "xtables-nft-multi"]) {
    const path = join(dataDir, "bin", name);
    writeFileSync(path, `#!/bin/sh\n# ${BANNER}\nexit 0\n`);
    chmodSync(path, 0o755);
  }
  const probe = Bun.spawnSync([join(dataDir, "bin/kubelet")], { stdout: "ignore", stderr: "ignore" });
  if (probe.exitCode !== 0) throw new SimError(`fork/exec ${join(dataDir, "bin/kubelet")}: permission denied`);
}

function ensureNamespaces(store: Store): void {
  const resource = store.resources().find((each) => each.kind === "Namespace");
  for (const name of ["default", "kube-system", "kube-public", "kube-node-lease", "k0s-autopilot"])
    if (resource !== undefined && store.get(resource, undefined, name) === undefined)
      store.put({ apiVersion: "v1", kind: "Namespace", metadata: { name }, status: { phase: "Active" } });
}
