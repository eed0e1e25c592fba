/** The other controllers of the cluster that a backup is of: whether they still answer, and what they left in its data. */
import type { FormerController } from "../../../api/restore.ts";
import { callK0s } from "../../../k0s/call.ts";
import { failureOf, readVersion } from "../../../k0s/service/control.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { Restored } from "../../../state/restored.ts";
import { isAnswering } from "../../../provision/first-boot/probe-network.ts";

type Cluster = Pick<Restored, "datastore" | "former">;

/** A member of etcd listens for its peers also while it has no quorum; a node with SQLite has its API server alone. */
const PORTS = { etcd: 2380, sqlite: 6443 } as const;

export const doorOf = (address: string, datastore: Cluster["datastore"]): string =>
  `${address.includes(":") ? `[${address}]` : address}:${PORTS[datastore]}`;

export async function whoAnswers(host: Host, { datastore, former }: Cluster): Promise<readonly FormerController[]> {
  const answers = await Promise.all(former.map(({ address }) => isAnswering(host, doorOf(address, datastore))));
  return former.filter((_, at) => answers[at] === true);
}

/** With their data they would go on as a second cluster, with the same keys and the same virtual address. */
export function refuseAnswering(answering: readonly FormerController[]): Result<void, AppError> {
  if (answering.length === 0) return ok(undefined);
  const names = answering.map(({ name, address }) => `${name} (${address})`).join(", ");
  return fail(
    "former-answers",
    `the former cluster is still there: ${names} ${answering.length > 1 ? "answer" : "answers"}`,
    {
      hint: `switch off first: ${answering.map(({ address }) => `cctl shutdown ${address}`).join("; ")}`,
    },
  );
}

/**
 * The leases of k0s's leader. In restored data their holder is gone, and until they expire a minute later nobody applies
 * manifests or publishes this controller's address to the workers' load balancers.
 */
async function leaderLeases(host: Host): Promise<readonly (readonly string[])[]> {
  const version = await readVersion(host);
  const minor = version.ok ? /\d+\.\d+/.exec(version.value)?.[0] : undefined;
  const names = ["k0s-endpoint-reconciler", ...(minor === undefined ? [] : [`k0s-worker-config-${minor}`])];
  return names.map((name) => ["lease", name, "-n", "kube-node-lease"]);
}

/**
 * Deletes their Nodes, leases and member objects, which would keep them from joining anew. `own` is this node's name, which
 * may have been one of theirs. Gives what could not be deleted, each with its cure: a restore is not undone for that.
 */
export async function forgetFormer(
  host: Host,
  { datastore, controllers }: Restored,
  own: string,
): Promise<readonly string[]> {
  const names = controllers.map((name) => name.toLowerCase()).filter((name) => name !== own.toLowerCase());
  const kinds = (name: string): readonly (readonly string[])[] => [
    ["node", name],
    ...(datastore === "etcd"
      ? [
          ["lease", `k0s-ctrl-${name}`, "-n", "kube-node-lease"],
          ["etcdmembers.etcd.k0sproject.io", name],
        ]
      : []),
  ];
  const left: string[] = [];
  const leases = datastore === "etcd" ? await leaderLeases(host) : [];
  for (const object of [...names.flatMap(kinds), ...leases]) {
    const ran = await callK0s(host, ["kubectl", "delete", ...object, "--ignore-not-found", "--wait=false"]);
    if (ran.exitCode === 0) continue;
    left.push(`the former cluster left an object (${failureOf(ran)}); kubectl delete ${object.join(" ")}`);
  }
  return left;
}
