/**
 * Simulates the node-local load balancer. k0s reads the controllers' addresses from the cluster endpoint only at
 * startup. After that it learns new ones only through the balancer itself, which is therefore stranded once all the
 * controllers it knows are gone.
 */
import { mkdirSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { dirname, join } from "node:path";
import { stringify } from "yaml";
import { callApi, type KubeConfig, kubeConfigYaml } from "../api-client.ts";
import { at, textAt } from "../config-values.ts";
import { pause } from "../pace.ts";
import { rooted } from "../stand-in.ts";
import { writeWhole } from "../write-whole.ts";
import { WORKER_CONFIG } from "./settings.ts";

const KUBECONFIG = "/run/k0s/nllb/kubeconfig.yaml";
const REFRESH_MS = 5000;
const CONNECT_MS = 1000;

export interface Balancer {
  /** The node's credentials, with the balancer as their server. */
  readonly config: KubeConfig;
  stop(): void;
}

async function readProfile(config: KubeConfig): Promise<unknown> {
  const { status, body } = await callApi(config, "GET", `/api/v1/namespaces/kube-system/configmaps/${WORKER_CONFIG}`);
  if (status !== 200) throw new Error(`${WORKER_CONFIG}: ${status}`);
  return at(body, "data");
}

function dial(address: string): Promise<Socket> {
  const { hostname, port } = new URL(`tcp://${address}`);
  return new Promise((resolve, reject) => {
    const socket = connect({ host: hostname.replaceAll(/[[\]]/g, ""), port: Number(port) });
    const timer = setTimeout(() => socket.destroy(new Error("timed out")), CONNECT_MS);
    socket.on("error", reject).on("connect", () => {
      clearTimeout(timer);
      resolve(socket);
    });
  });
}

async function forward(client: Socket, targets: readonly string[]): Promise<void> {
  client.on("error", () => undefined);
  const attempts = targets.map(dial);
  const upstream = await Promise.any(attempts).catch(() => undefined);
  if (upstream === undefined) return void client.destroy();
  for (const attempt of attempts)
    attempt.then((socket) => socket === upstream || socket.destroy()).catch(() => undefined);
  client.on("close", () => upstream.destroy());
  upstream.on("close", () => client.end());
  client.pipe(upstream).pipe(client);
}

/**
 * Starts the balancer, or returns undefined if the cluster has none enabled. It listens on a free port because several
 * nodes may share a host.
 */
export async function startBalancer(direct: KubeConfig, dataDir: string): Promise<Balancer | undefined> {
  const file = rooted(KUBECONFIG);
  rmSync(file, { force: true });
  const first = await readProfile(direct);
  if (at(JSON.parse(textAt(first, "nodeLocalLoadBalancing")), "enabled") !== true) return undefined;
  let targets: readonly string[] = [];
  const adopt = (data: unknown): void => {
    const addresses = JSON.parse(textAt(data, "apiServerAddresses") || "[]") as readonly string[];
    if (Bun.deepEquals(addresses, targets)) return;
    targets = addresses;
    writeWhole(join(dataDir, "worker-profile.yaml"), stringify({ data, name: "default" }), 0o644);
  };
  adopt(first);
  const directAddress = new URL(direct.server).host;
  const server = createServer((client) => void forward(client, targets.length > 0 ? targets : [directAddress]));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const config = { ...direct, server: `https://127.0.0.1:${(server.address() as AddressInfo).port}` };
  mkdirSync(dirname(file), { recursive: true });
  writeWhole(file, kubeConfigYaml(config), 0o600);
  void (async () => {
    while (server.listening) {
      await readProfile(config).then(adopt, () => undefined);
      await pause(REFRESH_MS);
    }
  })();
  return {
    config,
    stop: () => {
      server.close();
      rmSync(file, { force: true });
    },
  };
}
