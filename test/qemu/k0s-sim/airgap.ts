/** Simulates `k0s airgap list-images --all`. The simulator runs no images, so all their tags are its own version. */
import { CONFIG_FILE_FLAG } from "./flag-sets.ts";
import { parsePflags } from "./flags.ts";
import { SIM_VERSION, SimError } from "./simulator.ts";

const IMAGES = [
  "pause",
  "apiserver-network-proxy-agent",
  "kube-proxy",
  "coredns",
  "metrics-server",
  "pushgateway-ttl",
  "cni-node",
  "kube-router",
  "calico-cni",
  "calico-kube-controllers",
  "calico-node",
  "envoy-distroless",
  "traefik",
];

export function runSimAirgapCommand([verb, ...rest]: readonly string[]): string {
  const flags = parsePflags([CONFIG_FILE_FLAG, { name: "all", type: "bool", help: "list every image" }], rest);
  if (verb !== "list-images" || !flags.given.has("all"))
    throw new SimError('the simulator implements only "k0s airgap list-images --all"');
  return IMAGES.map((name) => `quay.io/k0sproject/${name}:${SIM_VERSION.replace("+", "-")}\n`).join("");
}
