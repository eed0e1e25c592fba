/** Simulates `k0s worker`, which runs until it receives a signal to stop. */
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseKubeConfig, type KubeConfig } from "./api-client.ts";
import { guardStart, prepareDataDir, untilTold } from "./controller.ts";
import { WORKER } from "./flag-sets.ts";
import { parseFlags, type Parsed } from "./flags.ts";
import { dropRuntime, writeRuntime } from "./runtime.ts";
import { BANNER, log, rooted, SIM_VERSION, SimError } from "./stand-in.ts";
import { serveStatus } from "./status.ts";
import { preFlight } from "./pre-flight.ts";
import { decodeToken } from "./token.ts";
import { checkTokenSources, readToken } from "./token-source.ts";
import { startWorkload } from "./workload.ts";

export async function runWorker(argv: readonly string[]): Promise<void> {
  const parsed = parseFlags(WORKER, argv);
  checkTokenSources(parsed);
  log("info", `${BANNER} (${SIM_VERSION})`);
  await guardStart(parsed);
  preFlight({ isWorker: true, isIgnored: parsed.isSet("ignore-pre-flight-checks") });
  const dataDir = rooted(resolve(parsed.text("data-dir")));
  prepareDataDir(dataDir);
  writeRuntime({ dataDir: resolve(parsed.text("data-dir")), configPath: "", pid: process.pid });
  const workload = await startWorkload({
    dataDir,
    parsed,
    kubeConfig: loadKubeletCredentials(parsed, dataDir),
    isController: false,
    isTainted: false,
    hasAgent: true,
    isDualStack: false,
    provider: "kuberouter",
  });
  const stopSignal = untilTold();
  const isStopped = await Promise.race([workload.bootstrapped.then(() => false), stopSignal.then(() => true)]);
  if (isStopped) {
    workload.stop();
    dropRuntime();
    throw new SimError("failed to bootstrap kubelet client configuration: context canceled");
  }
  const status = serveStatus(parsed.text("status-socket"), async () => {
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
  log("info", "shutting down");
  status.stop();
  workload.stop();
  dropRuntime();
}

/** The join token is used only until kubelet.conf exists. After that it may be missing or expired. */
function loadKubeletCredentials(parsed: Parsed, dataDir: string): KubeConfig {
  const kubelet = join(dataDir, "kubelet.conf");
  if (existsSync(kubelet)) return parseKubeConfig(readFileSync(kubelet, "utf8"));
  const token = readToken(parsed);
  if (token === undefined)
    throw new SimError(
      "normal kubelet kubeconfig does not exist and no join-token given. dunno how to make kubelet auth to api",
    );
  const errorPrefix = "failed to bootstrap kubelet client configuration: failed to get bootstrap kubeconfig";
  const config = decodeToken(token, `${errorPrefix}: failed to decode join token`);
  if (config.user !== "kubelet-bootstrap")
    throw new SimError(`${errorPrefix}: wrong token type ${config.user}, expected type: kubelet-bootstrap`);
  return config;
}
