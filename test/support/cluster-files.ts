/** Builds cluster files and the facts about their machines, for tests and benchmarks. */
import { createHash } from "node:crypto";
import type { ClusterFile } from "../../config/cluster/model.ts";
import type { ClusterFacts } from "../../config/cluster/render.ts";

/** Builds a file with a mesh, a virtual IP, three controllers, and workers up to `count` machines. */
export function buildClusterFileText(count: number): string {
  const machines = Array.from({ length: count }, (_, index) => {
    const address = `172.16.${1 + Math.floor(index / 250)}.${1 + (index % 250)}`;
    return `  - { name: m${index}, role: ${index < 3 ? "controller+worker" : "worker"}, address: ${address} }\n`;
  });
  return `all:
  cluster: { name: harbour, endpoint: 172.16.0.100 }
  install: { disk: { type: nvme } }
controllers:
  ha: { enabled: true, virtualIP: 172.16.0.100/16, unicastPeers: auto }
mesh: { network: 10.9.0.0/16 }
machines:
${machines.join("")}`;
}

export const fakeMeshPublicKey = (name: string): string => createHash("sha256").update(name).digest("base64");

export const buildFactsWithAllKeys = ({ machines }: ClusterFile): ClusterFacts => ({
  founder: undefined,
  machines: new Map(machines.map(({ name }) => [name, { meshPublicKey: fakeMeshPublicKey(name) }])),
});
