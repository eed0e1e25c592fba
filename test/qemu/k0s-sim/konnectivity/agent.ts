/** Simulates the konnectivity agent on a node, which keeps a tunnel open to each controller that it can reach. */
import { callApi, type KubeConfig } from "../api-client.ts";
import { listAt, textAt } from "../config-values.ts";
import { pause } from "../pace.ts";
import { log } from "../stand-in.ts";
import { type Balancer, startBalancer } from "./balancer.ts";
import { AGENT, BALANCER_HOST } from "./settings.ts";

const DIAL_INTERVAL_MS = 10_000;

async function get(config: KubeConfig, path: string): Promise<unknown> {
  const { status, body } = await callApi(config, "GET", path);
  if (status !== 200) throw new Error(`${path}: ${status}`);
  return body;
}

/** Returns the controllers' addresses, each with its agent port. */
async function listServerAddresses(config: KubeConfig, hasBalancer: boolean): Promise<readonly string[]> {
  const daemon = await get(config, `/apis/apps/v1/namespaces/kube-system/daemonsets/${AGENT}`);
  const [container] = listAt(daemon, "spec", "template", "spec", "containers");
  const flag = (name: string): string =>
    listAt(container, "args")
      .map(String)
      .find((arg) => arg.startsWith(`--${name}=`))
      ?.slice(name.length + 3) ?? "";
  const host = flag("proxy-server-host");
  if (host !== BALANCER_HOST) return [`${host}:${flag("proxy-server-port")}`];
  if (!hasBalancer) return [];
  const members = await get(config, "/apis/etcd.k0sproject.io/v1beta1/etcdmembers");
  return listAt(members, "items").map((member) => `${textAt(member, "status", "peerAddress")}:8132`);
}

/**
 * Starts the agent. On a controller it first waits for that controller's configuration to be written to the cluster.
 */
export function startAgent(
  config: KubeConfig,
  { node, isController, dataDir }: { readonly node: string; readonly dataDir: string; readonly isController: boolean },
): { readonly stop: () => void; readonly balanced: () => KubeConfig | undefined } {
  let balancer: Balancer | undefined;
  let shouldRun = true;
  void (async () => {
    let hasBalancer: boolean | undefined;
    if (isController) await pause(DIAL_INTERVAL_MS / 2);
    while (shouldRun) {
      try {
        hasBalancer ??= (balancer = await startBalancer(config, dataDir)) !== undefined;
        const dial = (address: string): Promise<unknown> =>
          callApi({ ...config, server: `https://${address}` }, "POST", "/agent", { node }, 3000);
        await Promise.allSettled((await listServerAddresses(config, hasBalancer)).map(dial));
        await pause(DIAL_INTERVAL_MS);
      } catch (error) {
        log("warning", String(error), "konnectivity-agent");
        await pause(DIAL_INTERVAL_MS / 5);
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
