/** Reads the cluster's worker profile, and the configuration that this node's kubelet has. No program is started. */
import { parse } from "yaml";
import { getValueAtPath } from "../../config/path.ts";
import { canonicalJson } from "../../lib/core/canonical-json.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { isMap } from "../merge.ts";
import { requestWithKubeconfig } from "../membership/query.ts";
import { KUBELET_CONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../paths.ts";
import { findUnloadedSettings, type WorkerProfileStatus } from "./model.ts";

const TIMEOUT_MS = 10_000;
const KUBELET_HEALTH_PORT = 10_248;

export function getProfileSetting(profile: unknown, key: string): unknown {
  const setting = getValueAtPath(profile, ["data", key]);
  return typeof setting === "string" ? parseJson(setting) : undefined;
}

/** Fetches k0s's worker ConfigMap, or returns undefined if the cluster does not return it. */
export async function readWorkerProfile(
  host: Host,
  k0sVersion: string,
  { kubeconfig = KUBELET_KUBECONFIG_PATH, name = "default" }: { kubeconfig?: string | undefined; name?: string } = {},
): Promise<unknown> {
  const minor = /^v(\d+\.\d+)\./.exec(k0sVersion)?.[1];
  if (minor === undefined) return undefined;
  const path = `/api/v1/namespaces/kube-system/configmaps/worker-config-${name}-${minor}`;
  const response = await requestWithKubeconfig(host, kubeconfig, path, { timeoutMs: TIMEOUT_MS });
  if (response?.ok !== true || response.value.status !== 200) return undefined;
  const profile = parseJson(new TextDecoder().decode(response.value.body));
  return isMap(getValueAtPath(profile, ["data"])) ? profile : undefined;
}

async function readKubeletConfig(host: Host): Promise<unknown> {
  const text = await host.files.readText(KUBELET_CONFIG_PATH);
  try {
    return text.ok ? parse(text.value) : undefined;
  } catch {
    return undefined;
  }
}

/** A profile may move the kubelet's health endpoint. One that is off or not on loopback is not probed. */
async function probeKubelet(host: Host, config: unknown): Promise<boolean> {
  const port = getValueAtPath(config, ["healthzPort"]) ?? KUBELET_HEALTH_PORT;
  const address = getValueAtPath(config, ["healthzBindAddress"]) ?? "127.0.0.1";
  if (port === 0 || (address !== "127.0.0.1" && address !== "0.0.0.0")) return true;
  const url = `http://127.0.0.1:${Number(port)}/healthz`;
  // The endpoint has no TLS, and only its status is used.
  const response = await host.http({ url, isPinned: true, timeoutMs: TIMEOUT_MS, maxBytes: 4096 });
  return response.ok && response.value.status === 200;
}

/** Returns undefined if k0s has started no kubelet since the boot, or if the cluster does not return the profile. */
export async function readWorkerProfileStatus(
  host: Host,
  k0sVersion: string,
): Promise<WorkerProfileStatus | undefined> {
  const readSettings = async (name: string): Promise<unknown> =>
    getProfileSetting(await readWorkerProfile(host, k0sVersion, { name }), "kubeletConfiguration");
  const loaded = await readKubeletConfig(host);
  const profile = isMap(loaded) ? await readSettings("default") : undefined;
  if (profile === undefined) return undefined;
  // No Corium node uses the profile for Windows, so it shows k0s's built-in values.
  const builtIn = findUnloadedSettings(loaded, profile).length === 0 ? {} : await readSettings("default-windows");
  if (builtIn === undefined) return undefined;
  return {
    digest: sha256Of(canonicalJson(profile)).slice(0, 16),
    notLoaded: findUnloadedSettings(loaded, profile, builtIn),
    isKubeletRunning: await probeKubelet(host, loaded),
  };
}
