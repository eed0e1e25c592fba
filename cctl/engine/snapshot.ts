/** Reads the state of nodes and of their cluster. Nothing here changes a node. */
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { ConfigAnswer } from "../../api/wire.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { type Operation, isOperationFinished } from "../../api/records.ts";
import { refuseIfChangePending } from "../actions/confirm.ts";
import type { NodeClient } from "../client/client.ts";
import { isAwaitingDocument } from "../output/status.ts";
import { listOperations } from "../shell/follow.ts";
import { type Known, type NodeSnapshot, type RunNode, runsControlPlane, type LiveNode } from "./model.ts";
import { readReportedSettings } from "../../config/old-defaults.ts";

export async function readLiveNode(client: NodeClient): Promise<Known<LiveNode>> {
  const response = await client.get("/v1/node");
  return response.ok ? ok({ label: client.label, client, status: response.value.json }) : response;
}

/** Reads a node's status, its document and the change that awaits confirmation. */
export async function inspectNode(client: NodeClient, label = client.label): Promise<Known<NodeSnapshot>> {
  const live = await readLiveNode(client);
  if (!live.ok) return live;
  const { status } = live.value;
  const open = status.bootstrapped ? await findOpenOperation(client) : ok(undefined);
  if (!open.ok) return open;
  const operation =
    open.value && (open.value.phase === "awaiting-confirmation" ? { pending: open.value } : { running: open.value });
  const node = { label, client, status, ...operation };
  const config = await client.get("/v1/config");
  if (!config.ok) return config.error.code === "unconfigured" ? ok(node) : config;
  const { document: text, etag } = config.value.json;
  const inherited = readReportedSettings(config.value.json);
  const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
  if (document === undefined && status.bootstrapped) {
    return fail("document", "failed to parse the node's document", {
      hint: "this command requires the admin role and a client at least as new as the node",
    });
  }
  return ok(document?.role === undefined ? node : { ...node, current: { text, document, etag, inherited } });
}

/**
 * Fetches the document that a change starts from. Fails unless the node is in service and has no change awaiting
 * confirmation.
 */
export async function fetchRunningDocument(client: NodeClient): Promise<Known<ConfigAnswer>> {
  const noPendingChange = await refuseIfChangePending(client);
  const status = noPendingChange.ok ? await client.get("/v1/node") : noPendingChange;
  if (!status.ok) return status;
  const node = status.value.json;
  if (!node.bootstrapped) {
    const nextStep = isAwaitingDocument(node)
      ? `apply its document first: cctl apply ${client.name} --file FILE`
      : `wait for its first boot to finish (cctl status ${client.name} shows the progress)`;
    return fail("not-in-service", `${client.label} is not in service yet`, {
      hint: `${nextStep}; or list only the other nodes`,
    });
  }
  const config = await client.get("/v1/config");
  return config.ok ? ok(config.value.json) : config;
}

export async function findOpenOperation(client: NodeClient): Promise<Known<Operation | undefined>> {
  const operations = await listOperations(client);
  return operations.ok ? ok(operations.value.find(({ phase }) => !isOperationFinished(phase))) : operations;
}

/** Returns the cluster's members, leader and upgrade Lease from the first controller that can tell. */
export async function readClusterState(nodes: readonly RunNode[]): Promise<Known<UpgradeClusterAnswer>> {
  let state: Known<UpgradeClusterAnswer> = fail("no-answer", "no controller is in service");
  for (const { client } of nodes.filter(runsControlPlane)) {
    const response = await client.get("/v1/upgrade/cluster");
    if (response.ok) return ok(response.value.json);
    state = response;
  }
  return state;
}
