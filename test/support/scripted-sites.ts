/** Starts many sites of scripted nodes. Each has the controller `pos-1`, which makes backups, and two workers. */
import type { VolumeBackupAnswer } from "../../api/volume-backup.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import packageJson from "../../package.json" with { type: "json" };
import { startScriptedNode } from "./scripted-node.ts";

export const scriptedClusterId = (site: number): string => sha256Of(`site ${site}`);

async function startMachine(cluster: string, site: number, name: string) {
  const copy = { at: new Date(Date.now() - (185 + 7 * site) * 60_000).toISOString(), sizeBytes: 2 ** 24 };
  const status: NodeAnswer = {
    hostname: name,
    machineID: "",
    macAddresses: [],
    certificates: [],
    bootstrapped: true,
    phase: "in-service",
    role: "worker",
    cluster,
    clusterID: scriptedClusterId(site),
    os: { name: "Corium", kernel: "6.12", booted: { version: packageJson.version } },
    health: { verdict: "healthy", uptimeSeconds: 1_000_000, checks: [] },
    management: { claimedBy: "SHA256:abc" },
    storage: { arrays: [], mounts: [] },
    overlay: [],
    config: { state: "in-sync", reasons: [] },
    ...(name === "pos-1" && { role: "controller", backup: { schedule: "daily", good: { name: "b", ...copy } } }),
  };
  const volumes: VolumeBackupAnswer = {
    schedule: "daily",
    isRunning: false,
    volumes: [
      { name: "till/db", path: "/db", good: { snapshot: "1", consistency: "paused", ...copy } },
      { name: "till/new", path: "/new" },
    ],
  };
  const node = await startScriptedNode(({ path }) => ({ body: path === "/v1/volume-backup" ? volumes : status }));
  return { ...node, site, name, status };
}

/** A site's number is its position in `clusterNames`. */
export async function startScriptedSites(clusterNames: readonly string[]) {
  const machines = await Promise.all(
    clusterNames.flatMap((cluster, site) =>
      ["pos-1", "pos-2", "pos-3"].map((name) => startMachine(cluster, site, name)),
    ),
  );
  const machinesOf = (site: number) => machines.filter((machine) => machine.site === site);
  const pins = machines.map(({ address, fingerprint, name }) => [address, { fingerprint, name }]);
  return {
    machinesOf,
    /** The content of the store's `config.yaml`. */
    nodeList: JSON.stringify({ nodes: Object.fromEntries(pins) }),
    change(site: number, name: string, fields: { [Key in keyof NodeAnswer]?: NodeAnswer[Key] | undefined }): void {
      for (const machine of machinesOf(site)) if (machine.name === name) Object.assign(machine.status, fields);
    },
    powerOff: (site: number): void => machinesOf(site).forEach(({ close }) => close()),
    [Symbol.dispose]: (): void => machines.forEach(({ close }) => close()),
  };
}
