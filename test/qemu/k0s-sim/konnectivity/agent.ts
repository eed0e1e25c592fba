/** The agent on a node: it keeps a way back open to each controller that it reaches. */
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { callApi, kubeConfigYaml, type KubeConfig } from "../api-client.ts";
import { at, listAt, textAt } from "../config-values.ts";
import { pause } from "../pace.ts";
import { log, rooted } from "../stand-in.ts";
import { AGENT, BALANCER_HOST, WORKER_CONFIG } from "./settings.ts";
import { writeWhole } from "../write-whole.ts";

const EACH_MS = 10_000;
/** There while the node has a balancer. */
const BALANCER_KUBECONFIG = "/run/k0s/nllb/kubeconfig.yaml";

async function get(config: KubeConfig, path: string): Promise<unknown> {
  const { status, body } = await callApi(config, "GET", path);
  if (status !== 200) throw new Error(`${path}: ${status}`);
  return body;
}

/** k0s asks once, when it starts. */
async function startBalancer(config: KubeConfig): Promise<boolean> {
  const settings = await get(config, `/api/v1/namespaces/kube-system/configmaps/${WORKER_CONFIG}`);
  const isWanted = at(JSON.parse(textAt(settings, "data", "nodeLocalLoadBalancing")), "enabled") === true;
  const file = rooted(BALANCER_KUBECONFIG);
  if (isWanted) {
    mkdirSync(dirname(file), { recursive: true });
    writeWhole(file, kubeConfigYaml(config), 0o600);
  } else if (existsSync(file)) rmSync(file);
  return isWanted;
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
  { node, isController }: { readonly node: string; readonly isController: boolean },
): { readonly stop: () => void } {
  let isWanted = true;
  void (async () => {
    let hasBalancer: boolean | undefined;
    if (isController) await pause(EACH_MS / 2);
    while (isWanted) {
      try {
        hasBalancer ??= await startBalancer(config);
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
    stop: () => {
      isWanted = false;
    },
  };
}
