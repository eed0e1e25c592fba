/**
 * The load balancer that k0s runs on each node with pods, in front of all controllers. k0s reads whether there is to be one
 * only when it starts; what has changed since is in the ConfigMap that it reads then.
 */
import { parse } from "yaml";
import { getAt } from "../config/path.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { parseJson } from "../lib/core/json.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { askAs, askAsKubelet } from "./membership/ask.ts";
import { K0S_DATA } from "./paths.ts";

const TIMEOUT_MS = 10_000;
const PROBE_TIMEOUT_MS = 5_000;

/** There while k0s keeps one running, of whatever kind it is. */
const ITS_KUBECONFIG = "/run/k0s/nllb/kubeconfig.yaml";
/** k0s's copy of the ConfigMap as it last read it. The balancer has the controllers that are listed there. */
const CACHED_PROFILE = `${K0S_DATA}/worker-profile.yaml`;

/** Undefined where it can't be told. `k0sVersion`: of this node, `v1.36.3+k0s.2`. */
export async function lacksBalancer(host: Host, k0sVersion: string): Promise<boolean | undefined> {
  const own = await host.files.stat(ITS_KUBECONFIG);
  if (!own.ok) return undefined;
  if (own.value !== null) return false;
  const profile = await readProfile(host, k0sVersion);
  return profile === undefined ? undefined : getAt(settingOf(profile, "nodeLocalLoadBalancing"), ["enabled"]) === true;
}

/** Sends a request through the balancer. Returns undefined on a node that has none. */
export async function probeBalancer(host: Host): Promise<Result<void, AppError> | undefined> {
  const response = await askAs(host, ITS_KUBECONFIG, "/version", { timeoutMs: PROBE_TIMEOUT_MS });
  return response?.ok === true ? ok(undefined) : response;
}

/** Returns the controllers that the balancer forwards to, as `HOST:PORT`. */
export async function readBalancerTargets(host: Host): Promise<readonly string[]> {
  const text = await host.files.readText(CACHED_PROFILE);
  try {
    return text.ok ? controllersIn(parse(text.value)) : [];
  } catch {
    return [];
  }
}

/** Returns the controllers that the balancer would get if k0s started now, asking at the address that the node joined with. */
export const readPublishedControllers = async (host: Host, k0sVersion: string): Promise<readonly string[]> =>
  controllersIn(await readProfile(host, k0sVersion));

function settingOf(profile: unknown, key: string): unknown {
  const setting = getAt(profile, ["data", key]);
  return typeof setting === "string" ? parseJson(setting) : undefined;
}

function controllersIn(profile: unknown): readonly string[] {
  const addresses = settingOf(profile, "apiServerAddresses");
  return Array.isArray(addresses) ? addresses.filter((each) => typeof each === "string") : [];
}

/** Returns undefined where the cluster does not answer with such a ConfigMap. */
async function readProfile(host: Host, k0sVersion: string): Promise<unknown> {
  const minor = /^v(\d+\.\d+)\./.exec(k0sVersion)?.[1];
  if (minor === undefined) return undefined;
  const path = `/api/v1/namespaces/kube-system/configmaps/worker-config-default-${minor}`;
  const answer = await askAsKubelet(host, path, TIMEOUT_MS);
  if (answer?.ok !== true || answer.value.status !== 200) return undefined;
  const profile = parseJson(new TextDecoder().decode(answer.value.body));
  const data = getAt(profile, ["data"]);
  return typeof data === "object" && data !== null ? profile : undefined;
}
