/** Simulates `k0s controller`, which runs until it receives a signal to stop. */
import { chmodSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join, resolve } from "node:path";
import { createSimApiHandler } from "./api-handler.ts";
import { loadSimConfig, NODE_CONFIG_ERROR_PREFIXES } from "./config.ts";
import { valueAtPath, numberAtPath, stringAtPath } from "./config-values.ts";
import { singleNodeEtcdStub, startSimEtcd } from "./etcd/cluster.ts";
import { K0S_COMPONENT_NAMES, K0S_CONTROLLER_FLAGS } from "./flag-sets.ts";
import { parsePflags, type ParsedPflags } from "./flags.ts";
import { publishEtcdMemberObject } from "./etcd/announce.ts";
import { controllerShutdownMs } from "./shutdown-time.ts";
import { createSimGarbageCollector } from "./garbage.ts";
import { createSimHelmController } from "./helm/extension.ts";
import { findBootstrapTokenRole } from "./api-server.ts";
import { joinSimControlPlane, startSimJoinApi } from "./join.ts";
import { listSimListenAddresses, alwaysConnectedTunnel, startSimKonnectivityServer } from "./konnectivity/server.ts";
import { createKonnectivitySettingsWriter } from "./konnectivity/settings.ts";
import { startSimControllerLeases } from "./leases.ts";
import { createSimManifestDeployer } from "./manifests/deployer.ts";
import { createBuiltInStacks } from "./manifests/built-in-stacks.ts";
import { resolveEtcdMemberName } from "./etcd/members.ts";
import { startSimKeepalived } from "./keepalived.ts";
import { createScaledClock, sleepScaled, startSimPollLoop } from "./sim-clock.ts";
import { prepareSimPki } from "./pki.ts";
import { runSimPreFlightChecks } from "./pre-flight.ts";
import {
  loadSimAdminKubeConfig,
  removeSimRuntimeConfig,
  doesPidExist,
  readSimRuntimeConfig,
  writeSimRuntimeConfig,
} from "./runtime.ts";
import { SIM_BANNER, readSimFault, writeSimLog, resolveUnderSimRoot, SIM_VERSION, SimError } from "./simulator.ts";
import { isSimK0sRunning, startSimStatusServer, type SimK0sStatus } from "./status.ts";
import {
  SIM_DATASTORE_PATHS,
  isDatastoreMarkedCorrupt,
  leaveStaleWalFiles,
  openSimObjectStore,
  type SimObjectStore,
} from "./store.ts";
import { decodeSimJoinToken } from "./token.ts";
import { checkSingleTokenSource, readSimJoinToken } from "./token-source.ts";
import { startSimTlsServer, type SimTlsListener } from "./tls-server.ts";
import { createSimNodeController, startSimKubelet, type SimKubelet } from "./kubelet.ts";

/** How often each component polls for work. */
const POLL_INTERVAL_MS = 1000;

export async function runSimController(argv: readonly string[]): Promise<void> {
  const parsed = parsePflags(K0S_CONTROLLER_FLAGS, argv);
  checkSingleTokenSource(parsed);
  for (const name of parsed.list("disable-components"))
    if (!K0S_COMPONENT_NAMES.has(name)) throw new SimError(`unknown component ${name}`);
  writeSimLog("info", `${SIM_BANNER} (${SIM_VERSION})`);
  const markStarted = failOnEarlySigterm();
  if (!parsed.list("disable-components").includes("update-prober")) writeSimLog("info", "initializing UpdateProber");
  await checkSimCanStart(parsed);
  const isSingle = parsed.isSet("single");
  const config = await loadSimConfig({
    path: parsed.text("config"),
    isSingle,
    featureGates: parsed.text("feature-gates"),
    failing: NODE_CONFIG_ERROR_PREFIXES,
  });
  if (isSingle && valueAtPath(config, "spec", "network", "controlPlaneLoadBalancing", "enabled") === true)
    throw new SimError("control plane load balancing cannot be used in a single-node cluster");
  if (isSingle && valueAtPath(config, "spec", "network", "nodeLocalLoadBalancing", "enabled") === true)
    throw new SimError("node-local load balancing cannot be used in a single-node cluster");
  const hasWorkload = isSingle || parsed.isSet("enable-worker");
  runSimPreFlightChecks({ isWorker: hasWorkload, isIgnored: parsed.isSet("ignore-pre-flight-checks") });
  const dataDir = resolveUnderSimRoot(resolve(parsed.text("data-dir")));
  prepareSimDataDir(dataDir);
  const runtime = {
    dataDir: resolve(parsed.text("data-dir")),
    configPath: resolve(parsed.text("config")),
    pid: process.pid,
  };
  writeSimRuntimeConfig(runtime);

  // Like k0s, the simulator takes etcd's database as proof that the node has joined.
  const token = existsSync(join(dataDir, SIM_DATASTORE_PATHS.etcd)) ? undefined : readSimJoinToken(parsed);
  if (token !== undefined) {
    const errorPrefix = "failed to join controller: failed to create join client: failed to decode token";
    await joinSimControlPlane(decodeSimJoinToken(token, errorPrefix), dataDir, config);
  }
  const pki = await prepareSimPki(dataDir, config, hostname());
  const isEtcd = stringAtPath(config, "spec", "storage", "type") === "etcd";
  const datastore = join(dataDir, isEtcd ? SIM_DATASTORE_PATHS.etcd : SIM_DATASTORE_PATHS.kine);
  while (isDatastoreMarkedCorrupt(datastore)) {
    writeSimLog("error", "database disk image is malformed", "kine");
    await sleepScaled(10_000);
  }
  const store = openSimObjectStore(datastore);
  ensureNamespaces(store);
  if (parsed.isSet("init-only")) return;
  const cluster = isEtcd ? await startSimEtcd({ dataDir, config, store }) : singleNodeEtcdStub;

  const startDelayMs = Number(readSimFault("slow-start") ?? "0");
  if (startDelayMs > 0) await Bun.sleep(startDelayMs);
  while (readSimFault("never-ready") !== undefined) await Bun.sleep(200);
  const isBoundToAddress = valueAtPath(config, "spec", "api", "onlyBindToAddress") === true;
  const port = numberAtPath(config, 6443, "spec", "api", "port");
  // A single node needs no tunnel: it has no other controllers and reaches its kubelet directly.
  const isDirect = isSingle || parsed.list("disable-components").includes("konnectivity-server");
  const tunnel = isDirect ? alwaysConnectedTunnel : await startSimKonnectivityServer(config, pki);
  const handleRequest = createSimApiHandler({
    config,
    store,
    cluster,
    pki,
    tunnel,
    admin: loadSimAdminKubeConfig(runtime.dataDir),
  });
  const peerAddress = stringAtPath(config, "spec", "storage", "etcd", "peerAddress");
  const listeners: SimTlsListener[] = [];
  for (const address of listSimListenAddresses(config, isBoundToAddress)) {
    const host = address === undefined ? {} : { host: address };
    const hasLeader = (): boolean => cluster.leader() !== undefined;
    // Another controller may have created the token since this one last copied the leader's objects.
    const waitForToken = async (token: string | undefined): Promise<void> => {
      if (token !== undefined && findBootstrapTokenRole(store, token) === undefined) await cluster.catchUp();
    };
    const joinPort = numberAtPath(config, 9443, "spec", "api", "k0sApiPort");
    listeners.push(
      await startSimTlsServer({ port, pair: pki.server, ca: pki.ca.cert, ...host }, (call) =>
        waitForToken(call.bearer).then(() => handleRequest(call)),
      ),
      await startSimJoinApi({ port: joinPort, dataDir, pki, store, hasLeader, waitForToken, peerAddress, ...host }),
    );
  }
  writeSimLog("info", `listening on port ${port}`, "kube-apiserver");
  const keepalived = startSimKeepalived(config);
  // A single node runs no leader election.
  const leases = isSingle
    ? undefined
    : startSimControllerLeases({
        name: resolveEtcdMemberName(config),
        store,
        cluster,
        admin: loadSimAdminKubeConfig(runtime.dataDir),
      });
  const leads = (): boolean => (leases === undefined ? cluster.isLeader() : leases.leads());
  const nowMs = createScaledClock();
  const helm = createSimHelmController({ store, config, leads, nowMs });
  const fillStacks = createBuiltInStacks(join(dataDir, "manifests"), config, nowMs);
  const deploy = createSimManifestDeployer({ store, root: join(dataDir, "manifests"), leads, nowMs });
  const collect = createSimGarbageCollector({ store, isSingle, leads, nowMs });
  const promote = (): void => {
    if (leads()) cluster.promote();
  };
  const writeSettings = createKonnectivitySettingsWriter(store, config, leads);
  const components = [() => helm.look(), deploy, fillStacks, collect, promote, writeSettings].map((poll) =>
    // A file may vanish between listing and reading.
    startSimPollLoop(POLL_INTERVAL_MS, poll, (error) => writeSimLog("error", String(error), "applier-manager")),
  );
  const announced = isEtcd
    ? publishEtcdMemberObject({
        name: resolveEtcdMemberName(config),
        peerAddress,
        store,
        cluster,
        admin: loadSimAdminKubeConfig(runtime.dataDir),
      })
    : undefined;
  const markLost = createSimNodeController(store);
  const lostNodeTimer = setInterval(() => {
    if (cluster.isLeader()) markLost();
  }, 5000);

  let workload: SimKubelet | undefined;
  if (hasWorkload)
    workload = await startSimKubelet({
      dataDir,
      parsed,
      kubeConfig: loadSimAdminKubeConfig(runtime.dataDir),
      isController: true,
      hasAgent: !isDirect,
      isDualStack: valueAtPath(config, "spec", "network", "dualStack", "enabled") === true,
      isTainted: !isSingle && !parsed.isSet("no-taints"),
      provider: stringAtPath(config, "spec", "network", "provider"),
    });
  const status = startSimStatusServer(
    parsed.text("status-socket"),
    async (): Promise<SimK0sStatus> => {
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
  writeSimLog("info", "control plane is up");
  markStarted();
  await waitForStopSignal();
  writeSimLog("info", "shutting down");
  clearInterval(lostNodeTimer);
  const isUpgrading = helm.interrupt();
  const [hasLeader, hasLeft, isShared] = [cluster.leader() !== undefined, cluster.hasLeft(), keepalived !== undefined];
  for (const part of [leases, announced, status, workload, ...components, keepalived, tunnel, ...listeners])
    part?.stop();
  await sleepScaled(controllerShutdownMs({ hasLeader, hasLeft, isShared, isUpgrading }));
  await cluster.stop();
  store.close();
  if (!isEtcd) leaveStaleWalFiles(datastore);
  removeSimRuntimeConfig();
}

/** Throws if the `restart-loop` fault is on, or if another instance is already running. */
export async function checkSimCanStart(parsed: ParsedPflags): Promise<void> {
  if (readSimFault("restart-loop") !== undefined) {
    await Bun.sleep(500);
    throw new SimError("failed to start: the test wants it so");
  }
  const running = readSimRuntimeConfig();
  if (running.pid !== process.pid && doesPidExist(running.pid) && (await isSimK0sRunning(parsed.text("status-socket"))))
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

export function waitForStopSignal(): Promise<void> {
  const { promise, resolve: done } = Promise.withResolvers<undefined>();
  for (const signal of ["SIGTERM", "SIGINT"] as const)
    process.once(signal, () => {
      done(undefined);
    });
  return promise;
}

/** Creates the data directory. k0s unpacks its binaries there and runs them, so this fails on a noexec mount. */
export function prepareSimDataDir(dataDir: string): void {
  for (const name of ["bin", "pki/etcd", "manifests", "images", "containerd", "kubelet", "helmhome", "etcd"])
    mkdirSync(join(dataDir, name), { recursive: true, mode: name === "etcd" ? 0o700 : 0o755 });
  for (const name of ["kubelet", "containerd", "runc", "kube-apiserver", "etcd", "xtables-nft-multi"]) {
    const path = join(dataDir, "bin", name);
    writeFileSync(path, `#!/bin/sh\n# ${SIM_BANNER}\nexit 0\n`);
    chmodSync(path, 0o755);
  }
  const probe = Bun.spawnSync([join(dataDir, "bin/kubelet")], { stdout: "ignore", stderr: "ignore" });
  if (probe.exitCode !== 0) throw new SimError(`fork/exec ${join(dataDir, "bin/kubelet")}: permission denied`);
}

function ensureNamespaces(store: SimObjectStore): void {
  const resource = store.resources().find((each) => each.kind === "Namespace");
  for (const name of ["default", "kube-system", "kube-public", "kube-node-lease", "k0s-autopilot"])
    if (resource !== undefined && store.get(resource, undefined, name) === undefined)
      store.put({ apiVersion: "v1", kind: "Namespace", metadata: { name }, status: { phase: "Active" } });
}
