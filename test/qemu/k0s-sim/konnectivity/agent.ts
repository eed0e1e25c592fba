/** Simulates the konnectivity agent on a node, which keeps a tunnel open to each controller that it can reach. */
import { callSimApi, type SimKubeConfig } from "../api-client.ts";
import { listAtPath, stringAtPath } from "../config-values.ts";
import { sleepScaled } from "../sim-clock.ts";
import { writeSimLog } from "../simulator.ts";
import { type SimNodeLoadBalancer, startSimNodeLoadBalancer } from "./balancer.ts";
import { KONNECTIVITY_AGENT_NAME, NODE_LOAD_BALANCER_HOST } from "./settings.ts";

const DIAL_INTERVAL_MS = 10_000;

async function get(config: SimKubeConfig, path: string): Promise<unknown> {
  const { status, body } = await callSimApi(config, "GET", path);
  if (status !== 200) throw new Error(`${path}: ${status}`);
  return body;
}

/** Returns the controllers' addresses, each with its agent port. */
async function listServerAddresses(config: SimKubeConfig, hasBalancer: boolean): Promise<readonly string[]> {
  const daemon = await get(config, `/apis/apps/v1/namespaces/kube-system/daemonsets/${KONNECTIVITY_AGENT_NAME}`);
  const [container] = listAtPath(daemon, "spec", "template", "spec", "containers");
  const flag = (name: string): string =>
    listAtPath(container, "args")
      .map(String)
      .find((arg) => arg.startsWith(`--${name}=`))
      ?.slice(name.length + 3) ?? "";
  const host = flag("proxy-server-host");
  if (host !== NODE_LOAD_BALANCER_HOST) return [`${host}:${flag("proxy-server-port")}`];
  if (!hasBalancer) return [];
  const members = await get(config, "/apis/etcd.k0sproject.io/v1beta1/etcdmembers");
  return listAtPath(members, "items").map((member) => `${stringAtPath(member, "status", "peerAddress")}:8132`);
}

/**
 * Starts the agent. On a controller it first waits for that controller's configuration to be written to the cluster.
 */
export function startSimKonnectivityAgent(
  config: SimKubeConfig,
  { node, isController, dataDir }: { readonly node: string; readonly dataDir: string; readonly isController: boolean },
): { readonly stop: () => void; readonly balanced: () => SimKubeConfig | undefined } {
  let balancer: SimNodeLoadBalancer | undefined;
  let shouldRun = true;
  void (async () => {
    let hasBalancer: boolean | undefined;
    if (isController) await sleepScaled(DIAL_INTERVAL_MS / 2);
    while (shouldRun) {
      try {
        hasBalancer ??= (balancer = await startSimNodeLoadBalancer(config, dataDir)) !== undefined;
        const dial = (address: string): Promise<unknown> =>
          callSimApi({ ...config, server: `https://${address}` }, "POST", "/agent", { node }, 3000);
        await Promise.allSettled((await listServerAddresses(config, hasBalancer)).map(dial));
        await sleepScaled(DIAL_INTERVAL_MS);
      } catch (error) {
        writeSimLog("warning", String(error), "konnectivity-agent");
        await sleepScaled(DIAL_INTERVAL_MS / 5);
      }
    }
  })();
  return {
    balanced: () => balancer?.config,
    stop: () => {
      shouldRun = false;
      balancer?.stop();
    },
  };
}
