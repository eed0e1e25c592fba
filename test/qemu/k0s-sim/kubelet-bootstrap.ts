/**
 * Simulates the kubelet's TLS bootstrap, which exchanges the join token for a node certificate. A refused token is
 * retried forever.
 */
import type { SimKubeConfig } from "./api-client.ts";
import { createScaledClock, sleepScaled } from "./sim-clock.ts";

const RETRY_MS = 2000;
const TIMEOUT_LOG_INTERVAL_MS = 60_000;

/** Logs an error in the kubelet's klog format. */
const klog = (line: number, message: string, error: string): void => {
  const time = new Date().toISOString().replace(/^\d+-(\d+)-(\d+)T(.*)Z$/, "$1$2 $3000");
  process.stderr.write(`E${time} ${process.pid} bootstrap.go:${line}] "${message}" err=${JSON.stringify(error)}\n`);
};

async function requestCertificate(config: SimKubeConfig, name: string): Promise<SimKubeConfig | string> {
  try {
    const response = await fetch(`${config.server}/k0s-sim/kubelet-certificate`, {
      method: "POST",
      headers: { authorization: `Bearer ${config.token ?? ""}` },
      body: name,
      tls: { ca: config.ca },
      signal: AbortSignal.timeout(10_000),
    });
    if (response.status === 401) return "the server has asked for the client to provide credentials";
    if (response.status !== 201)
      return `an error on the server (${response.status}) has prevented the request from succeeding`;
    const pair = (await response.json()) as { readonly cert: string; readonly key: string };
    return { server: config.server, ca: config.ca, user: `system:node:${name}`, ...pair };
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** Returns the node's credentials, or undefined if `shouldContinue` turns false first. */
export async function bootstrapSimKubelet(
  config: SimKubeConfig,
  name: string,
  shouldContinue: () => boolean,
): Promise<SimKubeConfig | undefined> {
  const nowMs = createScaledClock();
  let lastTimeoutLogMs = nowMs();
  while (shouldContinue()) {
    const result = await requestCertificate(config, name);
    if (typeof result !== "string") return result;
    klog(297, "Failed to connect to apiserver", result);
    if (nowMs() - lastTimeoutLogMs >= TIMEOUT_LOG_INTERVAL_MS) {
      klog(251, "Error waiting for apiserver to come up", "timed out waiting to connect to apiserver");
      lastTimeoutLogMs = nowMs();
    }
    await sleepScaled(RETRY_MS);
  }
  return undefined;
}
