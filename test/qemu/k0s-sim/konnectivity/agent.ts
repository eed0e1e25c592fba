/** The agent on a node: it keeps a way back open to each controller that it reaches. */
import { callApi, type KubeConfig } from "../api-client.ts";
import { listAt, textAt } from "../config-values.ts";
import { pause } from "../pace.ts";
import { log } from "../stand-in.ts";
import { type Balancer, startBalancer } from "./balancer.ts";
import { AGENT, BALANCER_HOST } from "./settings.ts";

const EACH_MS = 10_000;

async function get(config: KubeConfig, path: string): Promise<unknown> {
  const { status, body } = await callApi(config, "GET", path);
  if (status !== 200) throw new Error(`${path}: ${status}`);
  return body;
}

/** Addresses of controllers, with the port that each has for agents. */
async function targets(config: KubeConfig, hasBalancer: boolean): Promise<readonly string[]> {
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

/** `isController`: its own configuration is the cluster's, once it has been written there. */
export function startAgent(
  config: KubeConfig,
  { node, isController, dataDir }: { readonly node: string; readonly dataDir: string; readonly isController: boolean },
): { readonly stop: () => void; readonly balanced: () => KubeConfig | undefined } {
  let balancer: Balancer | undefined;
  let isWanted = true;
  void (async () => {
    let hasBalancer: boolean | undefined;
    if (isController) await pause(EACH_MS / 2);
    while (isWanted) {
      try {
        hasBalancer ??= (balancer = await startBalancer(config, dataDir)) !== undefined;
        const dial = (address: string): Promise<unknown> =>
          callApi({ ...config, server: `https://${address}` }, "POST", "/agent", { node }, 3000);
        await Promise.allSettled((await targets(config, hasBalancer)).map(dial));
        await pause(EACH_MS);
      } catch (error) {
        log("warning", String(error), "konnectivity-agent");
        await pause(EACH_MS / 5);
      }
    }
  })();
  return {
    balanced: () => balancer?.config,
    stop: () => {
      isWanted = false;
      balancer?.stop();
    },
  };
}
