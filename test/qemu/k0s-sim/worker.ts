/** Simulates `k0s worker`, which runs until it receives a signal to stop. */
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseSimKubeConfig, type SimKubeConfig } from "./api-client.ts";
import { checkSimCanStart, prepareSimDataDir, waitForStopSignal } from "./controller.ts";
import { K0S_WORKER_FLAGS } from "./flag-sets.ts";
import { parsePflags, type ParsedPflags } from "./flags.ts";
import { removeSimRuntimeConfig, writeSimRuntimeConfig } from "./runtime.ts";
import { SIM_BANNER, writeSimLog, resolveUnderSimRoot, SIM_VERSION, SimError } from "./simulator.ts";
import { startSimStatusServer } from "./status.ts";
import { runSimPreFlightChecks } from "./pre-flight.ts";
import { decodeSimJoinToken } from "./token.ts";
import { checkSingleTokenSource, readSimJoinToken } from "./token-source.ts";
import { startSimKubelet } from "./kubelet.ts";

export async function runSimWorker(argv: readonly string[]): Promise<void> {
  const parsed = parsePflags(K0S_WORKER_FLAGS, argv);
  checkSingleTokenSource(parsed);
  writeSimLog("info", `${SIM_BANNER} (${SIM_VERSION})`);
  await checkSimCanStart(parsed);
  runSimPreFlightChecks({ isWorker: true, isIgnored: parsed.isSet("ignore-pre-flight-checks") });
  const dataDir = resolveUnderSimRoot(resolve(parsed.text("data-dir")));
  prepareSimDataDir(dataDir);
  writeSimRuntimeConfig({ dataDir: resolve(parsed.text("data-dir")), configPath: "", pid: process.pid });
  const workload = await startSimKubelet({
    dataDir,
    parsed,
    kubeConfig: loadKubeletCredentials(parsed, dataDir),
    isController: false,
    isTainted: false,
    hasAgent: true,
    isDualStack: false,
    provider: "kuberouter",
  });
  const stopSignal = waitForStopSignal();
  const isStopped = await Promise.race([workload.bootstrapped.then(() => false), stopSignal.then(() => true)]);
  if (isStopped) {
    workload.stop();
    removeSimRuntimeConfig();
    throw new SimError("failed to bootstrap kubelet client configuration: context canceled");
  }
  const status = startSimStatusServer(parsed.text("status-socket"), async () => {
    await workload.ready;
    return {
      Version: SIM_VERSION,
      Pid: process.pid,
      PPid: 0,
      Role: "worker",
      SysInit: "",
      StubFile: "",
      Output: "",
      Workloads: true,
      SingleNode: false,
      Args: [process.env["K0S_SIM_EXE"] ?? "k0s", "worker", ...argv],
      WorkerToAPIConnectionStatus: { Message: "", Success: true },
      ClusterConfig: null,
      K0sVars: { DataDir: resolve(parsed.text("data-dir")), StatusSocketPath: parsed.text("status-socket") },
    };
  });
  await stopSignal;
  writeSimLog("info", "shutting down");
  status.stop();
  workload.stop();
  removeSimRuntimeConfig();
}

/** The join token is used only until kubelet.conf exists. After that it may be missing or expired. */
function loadKubeletCredentials(parsed: ParsedPflags, dataDir: string): SimKubeConfig {
  const kubelet = join(dataDir, "kubelet.conf");
  if (existsSync(kubelet)) return parseSimKubeConfig(readFileSync(kubelet, "utf8"));
  const token = readSimJoinToken(parsed);
  if (token === undefined)
    throw new SimError(
      "normal kubelet kubeconfig does not exist and no join-token given. dunno how to make kubelet auth to api",
    );
  const errorPrefix = "failed to bootstrap kubelet client configuration: failed to get bootstrap kubeconfig";
  const config = decodeSimJoinToken(token, `${errorPrefix}: failed to decode join token`);
  if (config.user !== "kubelet-bootstrap")
    throw new SimError(`${errorPrefix}: wrong token type ${config.user}, expected type: kubelet-bootstrap`);
  return config;
}
