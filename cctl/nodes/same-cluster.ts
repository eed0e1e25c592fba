/** Finds out which cluster a node is in: from the ID that it reports, or from the store if it reports none. */
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readClusterRecords } from "../store/cluster-record.ts";
import { compareRecordedClusters } from "../store/managed-nodes.ts";
import type { NodeClient } from "../client/client.ts";

/** Returns undefined if the node does not respond or reports no ID. */
export async function readClusterId(client: NodeClient): Promise<string | undefined> {
  const status = await client.get("/v1/node");
  return status.ok ? status.value.json.clusterID : undefined;
}

interface QueriedNode {
  readonly client: Pick<NodeClient, "label" | "pin">;
  readonly status: Pick<NodeAnswer, "clusterID">;
}

/** Fails if the store records a node without a cluster ID in another cluster than one of the other nodes. */
export async function requireRecordedTogether(
  context: Parameters<typeof readClusterRecords>[0],
  nodes: readonly QueriedNode[],
): Promise<Result<void, AppError>> {
  const withoutId = nodes.filter(({ status }) => status.clusterID === undefined);
  if (nodes.length < 2 || withoutId.length === 0) return ok(undefined);
  const records = await readClusterRecords(context, undefined);
  if (!records.ok) return records;
  for (const { client } of withoutId) {
    const other = nodes.find((each) => compareRecordedClusters(records.value, client.pin, each.client.pin) === "other");
    if (other === undefined) continue;
    return fail("other-cluster", `${client.label} is not a member of the same cluster as ${other.client.label}`, {
      hint: `run the command once for each cluster; if two files in ${context.store.dir}/clusters describe the same cluster, delete the outdated one`,
    });
  }
  return ok(undefined);
}
