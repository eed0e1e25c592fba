/**
 * Queries the status of several nodes in parallel, and returns each node's status or error. This module prints nothing.
 */
import type { NodeAnswer } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { createConcurrencyLimiter } from "../../lib/wait/concurrency.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type ApiResponse, createNodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { type PinnedNode, formatNodeNameAndAddress, listCurrentPinnedNodes } from "../store/pins.ts";
import { withNodeListReadOnce } from "../store/store.ts";
import { MAX_CONCURRENT_NODES, type NodeDeadline, queryWithDeadline } from "./many-nodes.ts";

/** How long a command waits for a status that it needs only to identify a node. */
export const IDENTITY_TIMEOUT_MS = 30_000;
/**
 * How long a list of nodes waits for each status. A node that accepts the connection gets longer, because it may itself
 * be waiting for a machine that is off.
 */
export const LIST_DEADLINE: NodeDeadline = { connectWithinMs: 5_000, withinMs: IDENTITY_TIMEOUT_MS };

export interface NodeStatusResult {
  /** The node's local name if that is unique, or else its address. */
  readonly name: string;
  /** The node's entry in the cctl store. Absent if the store does not know the node. */
  readonly pinned?: PinnedNode;
  readonly status: Result<{ readonly node: NodeAnswer; readonly answer: ApiResponse<NodeAnswer> }, AppError>;
}

export interface StatusQueryOptions extends NodeDeadline {
  /** The node names or addresses to query. Defaults to all nodes in the cctl store. */
  readonly names?: readonly string[];
  /** Receives each result in order, as soon as it and all earlier ones are available. */
  readonly onSighting?: (nodeResult: NodeStatusResult, at: number, count: number) => void;
}

/**
 * Returns the results in the order of `names`, or sorted by name when querying all known nodes. Fails only if the cctl
 * store cannot be read.
 */
export async function queryNodeStatuses(
  context: CctlContext,
  { names = [], onSighting, ...deadline }: StatusQueryOptions = {},
): Promise<Result<readonly NodeStatusResult[], AppError>> {
  const store = withNodeListReadOnce(context.store);
  const known = await store.nodes();
  if (!known.ok) return known;
  const targets = names.length > 0 ? names : listCurrentPinnedNodes(known.value).map(({ address }) => address);
  const limit = createConcurrencyLimiter(MAX_CONCURRENT_NODES);
  const queries = targets.map((text) => limit(() => queryNodeStatus({ ...context, store }, text, deadline)));
  for (const [at, nodeResult] of queries.entries()) {
    const result = await nodeResult;
    onSighting?.(result, at, queries.length);
  }
  return ok(await Promise.all(queries));
}

async function queryNodeStatus(context: CctlContext, text: string, deadline: NodeDeadline): Promise<NodeStatusResult> {
  const target = await context.store.resolve(text);
  if (!target.ok) return { name: text, status: target };
  const { pinned, isNameShared } = target.value;
  const name = (isNameShared ? undefined : pinned?.name) ?? pinned?.address ?? text;
  const identity = { name, ...(pinned === undefined ? {} : { pinned }) };
  const label = pinned === undefined ? text : formatNodeNameAndAddress(pinned);
  const response = await queryWithDeadline(context, { label, ...deadline }, async (nodeContext) => {
    const client = await createNodeClient(nodeContext, text);
    return client.ok ? client.value.get("/v1/node") : client;
  });
  if (!response.ok) return { ...identity, status: response };
  return { ...identity, status: ok({ node: response.value.json, answer: response.value }) };
}
