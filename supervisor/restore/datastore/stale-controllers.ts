/**
 * Handles the other controllers of the backed-up cluster: checks whether they are still running and deletes their
 * objects from the restored data.
 */
import type { StaleController } from "../../../api/restore.ts";
import { runK0sCommand } from "../../../k0s/call.ts";
import { describeK0sFailure, readK0sVersion } from "../../../k0s/service/control.ts";
import { formatNodeAddress } from "../../../lib/core/node-address.ts";
import type { Host } from "../../../lib/core/ports.ts";
import type { RestoreRecord } from "../../../state/restored.ts";
import { isEndpointResponding } from "../../../provision/first-boot/probe-network.ts";

type Cluster = Pick<RestoreRecord, "datastore" | "former">;

/** An etcd member listens on its peer port even without quorum. A node with SQLite has only its API server port. */
const PORTS = { etcd: 2380, sqlite: 6443 } as const;

export const formatControllerProbeAddress = (address: string, datastore: Cluster["datastore"]): string =>
  formatNodeAddress({ host: address, port: PORTS[datastore] });

export async function findReachableStaleControllers(
  host: Host,
  { datastore, former }: Cluster,
): Promise<readonly StaleController[]> {
  const isReachable = await Promise.all(
    former.map(({ address }) => isEndpointResponding(host, formatControllerProbeAddress(address, datastore))),
  );
  return former.filter((_, at) => isReachable[at] === true);
}

/**
 * Lists the leases of k0s's leader. In restored data their holder no longer exists. Until they expire a minute later,
 * nothing applies manifests or publishes this controller's address to the workers' load balancers.
 */
async function listLeaderLeases(host: Host): Promise<readonly (readonly string[])[]> {
  const version = await readK0sVersion(host);
  const minor = version.ok ? /\d+\.\d+/.exec(version.value)?.[0] : undefined;
  const names = ["k0s-endpoint-reconciler", ...(minor === undefined ? [] : [`k0s-worker-config-${minor}`])];
  return names.map((name) => ["lease", name, "-n", "kube-node-lease"]);
}

/**
 * Deletes the old controllers' Nodes, leases and etcd member objects, which would prevent them from joining again.
 * `ownName` is this node's name and is skipped if an old controller had it. Returns a message with the manual command
 * for each object that could not be deleted, which does not fail the restore.
 */
export async function deleteStaleControllerObjects(
  host: Host,
  { datastore, controllers }: RestoreRecord,
  ownName: string,
): Promise<readonly string[]> {
  const names = controllers.map((name) => name.toLowerCase()).filter((name) => name !== ownName.toLowerCase());
  const objectsFor = (name: string): readonly (readonly string[])[] => [
    ["node", name],
    ...(datastore === "etcd"
      ? [
          ["lease", `k0s-ctrl-${name}`, "-n", "kube-node-lease"],
          ["etcdmembers.etcd.k0sproject.io", name],
        ]
      : []),
  ];
  const failures: string[] = [];
  const leases = datastore === "etcd" ? await listLeaderLeases(host) : [];
  for (const object of [...names.flatMap(objectsFor), ...leases]) {
    const result = await runK0sCommand(host, ["kubectl", "delete", ...object, "--ignore-not-found", "--wait=false"]);
    if (result.exitCode === 0) continue;
    failures.push(
      `failed to delete an object of the old cluster (${describeK0sFailure(result)}); run: kubectl delete ${object.join(" ")}`,
    );
  }
  return failures;
}
