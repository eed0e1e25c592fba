/**
 * Applies a change that each node makes and keeps independently. All nodes are queried first, then changed one after
 * another. An unreachable node does not block the rest, and rerunning the command updates it later.
 */
import type { ConfigAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { refuseIfChangePending } from "../actions/confirm.ts";
import type { CctlContext } from "../cli/context.ts";
import {
  formatForgetNodeHint,
  type KnownNode,
  groupKnownNodesByFingerprint,
  formatKnownNodeList,
  NO_KNOWN_NODES_ERROR,
} from "../store/pins.ts";
import { withNodeListReadOnce } from "../store/store.ts";
import { failuresToResult, withChangeRecord } from "../engine/execute.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import { createRun } from "../engine/run.ts";
import { isAwaitingDocument } from "../output/status.ts";
import { type NodeQuery, type SkippedNode, failedCheck, startNodeQueries } from "../engine/load.ts";

/** Resolves node names and removes duplicates. With no names, returns all nodes in the cctl store. */
export async function resolveTargetNodes(
  context: CctlContext,
  names: readonly string[],
): Promise<Result<readonly KnownNode[], AppError>> {
  if (names.length === 0) {
    const pins = await context.store.nodes();
    if (!pins.ok) return pins;
    return pins.value.length > 0 ? ok(groupKnownNodesByFingerprint(pins.value)) : err(NO_KNOWN_NODES_ERROR);
  }
  const nodes = new Map<string, KnownNode>();
  const store = withNodeListReadOnce(context.store);
  for (const name of names) {
    const target = await store.resolve(name);
    if (!target.ok) return target;
    const { pinned } = target.value;
    if (pinned === undefined) {
      // This call is made only to get the client's error message for an unknown node.
      const client = await createNodeClient(context, name);
      if (!client.ok) return client;
    } else for (const node of groupKnownNodesByFingerprint([pinned])) nodes.set(node.fingerprint, node);
  }
  return ok([...nodes.values()]);
}

export interface NodeQueryResults<T> {
  readonly there: readonly { readonly node: KnownNode; readonly found: T }[];
  readonly away: readonly SkippedNode[];
}

/** Queries all nodes in parallel. Fails if any node refuses, or if none is reachable. */
export async function queryEachNode<T>(
  context: CctlContext,
  nodes: readonly KnownNode[],
  query: NodeQuery<T>,
): Promise<Result<NodeQueryResults<T>, AppError>> {
  const results = await Promise.all(startNodeQueries(context, nodes, query));
  const there = results.flatMap(({ node, answer }) => (answer.ok ? { node, found: answer.value } : []));
  const away = results.flatMap(({ node, answer }) => (answer.ok ? [] : { node, error: answer.error }));
  const refused = away.find(({ error }) => error.code !== "unreachable") ?? (there.length === 0 ? away[0] : undefined);
  if (refused === undefined) return ok({ there, away });
  if (nodes.length === 1) return { ok: false, error: refused.error };
  if (refused.error.code !== "unreachable") return failedCheck(refused);
  return fail("unreachable", "nothing was changed on any node; none of the nodes is reachable", {
    cause: refused.error,
  });
}

/**
 * Fetches the document that a change starts from. Fails unless the node is in service and has no change awaiting
 * confirmation.
 */
export async function fetchRunningDocument(client: NodeClient): Promise<Result<ConfigAnswer, AppError>> {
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

export interface PlannedPerNodeAction {
  readonly node: KnownNode;
  /** Makes the change. Absent if the node is already in the desired state. */
  readonly make?: () => Promise<Result<unknown, AppError>>;
}

/** Changes the nodes in order. Stops at the first failure and reports each node's state. */
export async function changeEachNode(
  context: CctlContext,
  changes: readonly PlannedPerNodeAction[],
  away: readonly SkippedNode[],
): Promise<Result<void, AppError>> {
  const run = createRun(context, []);
  const nodes = changes.map(({ node, make }) => ({ label: node.label, make }));
  run.changes.include(nodes);
  for (const { node } of away) run.changes.set(node, "", "unreachable");
  const failures = await forEachNode(run, nodes, {
    async work(node) {
      const result = (await node.make?.()) ?? ok(undefined);
      run.changes.set(node, "", result.ok ? "up to date" : "failed");
      return result;
    },
  });
  if (failures[0] !== undefined && changes.length + away.length === 1) return err(failures[0].error);
  const result = failuresToResult(failures, (label) => `stopped because the change failed on ${label}`);
  return result.ok ? result : err(withChangeRecord(result.error, run.changes, "run the same command again to resume"));
}

/**
 * Returns an error that lists the unreachable nodes, if any. A command calls this last, after changing all reachable
 * nodes.
 */
export function checkAllNodesWereReached(
  { away }: Pick<NodeQueryResults<unknown>, "away">,
  consequence: string,
): Result<void, AppError> {
  if (away.length === 0) return ok(undefined);
  return fail("unreachable", `these nodes are unreachable and ${consequence}: ${formatKnownNodeList(away)}`, {
    hint: `run the same command again when they are reachable; ${formatForgetNodeHint(away)}`,
  });
}
