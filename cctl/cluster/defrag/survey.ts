/** Finds the controllers that `cctl cluster defrag` was given, and reads their etcd members. */
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import type { SelectedNodes } from "../../nodes/cluster-nodes.ts";
import { checkSameClusterId } from "../../nodes/identity.ts";
import { type Known, runsControlPlane, type LiveNode } from "../../engine/model.ts";
import type { EtcdNode } from "./plan.ts";
import { loadNodes, warnAboutSkippedNodes } from "../../engine/load.ts";
import { readLiveNode } from "../../engine/snapshot.ts";

/** A node that does not respond is left out. The plan then refuses, unless etcd can do without that node. */
export async function surveyEtcdNodes(
  context: CctlContext,
  { nodes, checkIdentities }: SelectedNodes,
): Promise<Result<readonly EtcdNode[], AppError>> {
  if (nodes.length === 0)
    return fail("usage", "cluster defrag requires the controllers, or --file with a cluster file of enrolled machines");
  const isFromFile = checkIdentities !== undefined;
  const loaded = await loadNodes(context, nodes, (client) => inspect(client, isFromFile), {
    skips: nodes.length > 1 ? ["unreachable", "etcd"] : [],
    checkIdentities,
  });
  if (!loaded.ok) return loaded;
  warnAboutSkippedNodes(context, loaded.value.skipped);
  const found = loaded.value.nodes.filter((node) => "member" in node);
  const checked = checkSameClusterId(found.map(({ label, status }) => ({ label, node: status })));
  return checked.ok ? ok(found) : checked;
}

/** A cluster file's machine that runs no control plane has no member. */
async function inspect(client: NodeClient, isFromFile: boolean): Promise<Known<EtcdNode | LiveNode>> {
  const node = await readLiveNode(client);
  if (!node.ok || (isFromFile && !runsControlPlane(node.value))) return node;
  const member = await client.get("/v1/etcd");
  if (!member.ok) return member;
  return ok({ ...node.value, member: member.value.json });
}
