/**
 * Simulates the node-local load balancer. k0s reads the controllers' addresses from the cluster endpoint only at
 * startup. After that it learns new ones only through the balancer itself, which is therefore stranded once all the
 * controllers it knows are gone.
 */
import { mkdirSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { dirname, join } from "node:path";
import { stringify } from "yaml";
import { callSimApi, type SimKubeConfig, renderSimKubeConfig } from "../api-client.ts";
import { valueAtPath, stringAtPath } from "../config-values.ts";
import { sleepScaled } from "../sim-clock.ts";
import { resolveUnderSimRoot } from "../simulator.ts";
import { writeSimFileAtomically } from "../write-atomic.ts";
import { WORKER_CONFIG_MAP_NAME } from "./settings.ts";

const KUBECONFIG = "/run/k0s/nllb/kubeconfig.yaml";
const REFRESH_MS = 5000;
const CONNECT_MS = 1000;

export interface SimNodeLoadBalancer {
  /** The node's credentials, with the balancer as their server. */
  readonly config: SimKubeConfig;
  stop(): void;
}

async function readProfile(config: SimKubeConfig): Promise<unknown> {
  const { status, body } = await callSimApi(
    config,
    "GET",
    `/api/v1/namespaces/kube-system/configmaps/${WORKER_CONFIG_MAP_NAME}`,
  );
  if (status !== 200) throw new Error(`${WORKER_CONFIG_MAP_NAME}: ${status}`);
  return valueAtPath(body, "data");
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
export async function startSimNodeLoadBalancer(
  direct: SimKubeConfig,
  dataDir: string,
): Promise<SimNodeLoadBalancer | undefined> {
  const file = resolveUnderSimRoot(KUBECONFIG);
  rmSync(file, { force: true });
  const first = await readProfile(direct);
  if (valueAtPath(JSON.parse(stringAtPath(first, "nodeLocalLoadBalancing")), "enabled") !== true) return undefined;
  let targets: readonly string[] = [];
  const adopt = (data: unknown): void => {
    const addresses = JSON.parse(stringAtPath(data, "apiServerAddresses") || "[]") as readonly string[];
    if (Bun.deepEquals(addresses, targets)) return;
    targets = addresses;
    writeSimFileAtomically(join(dataDir, "worker-profile.yaml"), stringify({ data, name: "default" }), 0o644);
  };
  adopt(first);
  const directAddress = new URL(direct.server).host;
  const server = createServer((client) => void forward(client, targets.length > 0 ? targets : [directAddress]));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const config = { ...direct, server: `https://127.0.0.1:${(server.address() as AddressInfo).port}` };
  mkdirSync(dirname(file), { recursive: true });
  writeSimFileAtomically(file, renderSimKubeConfig(config), 0o600);
  void (async () => {
    while (server.listening) {
      await readProfile(config).then(adopt, () => undefined);
      await sleepScaled(REFRESH_MS);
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
