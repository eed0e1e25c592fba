/** Leaves out the nodes that the store knows to be of another cluster. */
import type { Files } from "../../lib/core/ports.ts";
import { readIntactClusterRecords } from "./cluster-record.ts";
import type { PinnedNode } from "./pins.ts";
import type { CctlStore } from "./store.ts";

/** Sites from one template share their machines' names, and each one that cannot be reached costs a timeout. */
export async function withoutPinsOfOtherClusters(
  context: { readonly files: Files; readonly store: CctlStore },
  pins: readonly PinnedNode[],
  clusterId: string | undefined,
): Promise<readonly PinnedNode[]> {
  if (pins.length === 0 || clusterId === undefined) return pins;
  const { records } = await readIntactClusterRecords(context, undefined);
  const others = records.filter(({ record }) => (record.clusterId ?? clusterId) !== clusterId);
  const held = new Set(others.flatMap(({ record }) => Object.values(record.machines).map((one) => one.fingerprint)));
  return pins.filter(({ fingerprint }) => !held.has(fingerprint));
}
