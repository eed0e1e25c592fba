/**
 * Inspects the node-local load balancer that k0s runs in front of the controllers on each node with pods. k0s reads
 * whether to run it only at startup, so the ConfigMap that it reads may have changed since.
 */
import { parse } from "yaml";
import { getValueAtPath } from "../config/path.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { requestWithKubeconfig } from "./membership/query.ts";
import { K0S_DATA_DIR } from "./paths.ts";
import { getProfileSetting, readWorkerProfile } from "./worker-profile/query.ts";

const PROBE_TIMEOUT_MS = 5_000;

/** This file exists while k0s runs a node-local load balancer of any type. */
const BALANCER_KUBECONFIG = "/run/k0s/nllb/kubeconfig.yaml";
/** k0s's cached copy of the worker ConfigMap. The balancer forwards to the controllers listed in it. */
const CACHED_PROFILE = `${K0S_DATA_DIR}/worker-profile.yaml`;

/**
 * Returns true if the cluster enables node-local load balancing but this node runs no balancer, or undefined if that
 * cannot be determined. `k0sVersion` is this node's version, such as `v1.36.3+k0s.2`.
 */
export async function isNodeLocalLbMissing(host: Host, k0sVersion: string): Promise<boolean | undefined> {
  const hasBalancer = await hasNodeLocalLb(host);
  if (hasBalancer === undefined) return undefined;
  return !hasBalancer && isNodeLocalLbEnabled(host, k0sVersion);
}

/** Returns true if k0s runs a balancer on this node, or undefined if that cannot be determined. */
export async function hasNodeLocalLb({ files }: Host): Promise<boolean | undefined> {
  const kubeconfig = await files.stat(BALANCER_KUBECONFIG);
  return kubeconfig.ok ? kubeconfig.value !== null : undefined;
}

/** Returns true if the cluster tells its nodes to run a balancer, or undefined if the query fails. */
export async function isNodeLocalLbEnabled(
  host: Host,
  k0sVersion: string,
  kubeconfig?: string,
): Promise<boolean | undefined> {
  const profile = await readWorkerProfile(host, k0sVersion, { kubeconfig });
  return profile === undefined
    ? undefined
    : getValueAtPath(getProfileSetting(profile, "nodeLocalLoadBalancing"), ["enabled"]) === true;
}

/** Sends a request through the balancer. Returns undefined on a node that has none. */
export async function probeNodeLocalLb(host: Host): Promise<Result<void, AppError> | undefined> {
  const response = await requestWithKubeconfig(host, BALANCER_KUBECONFIG, "/version", { timeoutMs: PROBE_TIMEOUT_MS });
  return response?.ok === true ? ok(undefined) : response;
}

/** Returns the controllers that the balancer forwards to, as `HOST:PORT`. */
export const readNodeLocalLbBackends = async (host: Host): Promise<readonly string[]> =>
  controllersIn(await readCachedProfile(host));

/** Returns the cluster's settings that name images, as this node last got them. Both are undefined before it joins. */
export async function readCachedImageSettings(host: Host): Promise<Record<"balancer" | "pauseImage", unknown>> {
  const profile = await readCachedProfile(host);
  return {
    balancer: getProfileSetting(profile, "nodeLocalLoadBalancing"),
    pauseImage: getProfileSetting(profile, "pauseImage"),
  };
}

async function readCachedProfile(host: Host): Promise<unknown> {
  const text = await host.files.readText(CACHED_PROFILE);
  try {
    return text.ok ? parse(text.value) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the controllers that the balancer would get if k0s started now. The query goes to the address that the node
 * joined with.
 */
export const fetchControllerEndpoints = async (host: Host, k0sVersion: string): Promise<readonly string[]> =>
  controllersIn(await readWorkerProfile(host, k0sVersion));

function controllersIn(profile: unknown): readonly string[] {
  const addresses = getProfileSetting(profile, "apiServerAddresses");
  return Array.isArray(addresses) ? addresses.filter((each) => typeof each === "string") : [];
}
